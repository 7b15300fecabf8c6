# Keeps the data files that a full sync replaces, until the stack has their writes or a person gives them up (docs/decisions/kept-files.md).
. "$scripts/history.sh"      # samples the replication offset together with the size of the log
. "$scripts/pinned_files.sh" # holds hard links to the data files
. "$scripts/full_sync.sh"    # detects that a full sync has replaced them
. "$scripts/log_position.sh" # finds an offset in a log
. "$scripts/lost_writes.sh"  # decides whether the stack lacks writes of the replaced files
. "$scripts/start_offset.sh" # carries the offset across a restart
. "$scripts/log_holes.sh"
KEPT=$DATA/kept # read by topologies/docker/volumes/kept_files.py
MOST_KEPT=3

# Facts

has_files() {
    local folder="$1"
    [ -e "$folder/$MANIFEST" ] || [ -e "$folder/dump.rdb" ]
}

# is_decided FOLDER: true if the stack has the writes of that kept copy, so that it needs no person.
is_decided() {
    local folder="$1" verdict
    read -r verdict _ 2>/dev/null < "$folder/verdict" || return 1
    [ "$verdict" = covered ] || [ "$verdict" = merged ]
}

# A disk whose free space is unknown counts as endless, so that nothing is deleted for it.
free_kilobytes() { df -Pk "$DATA" | tail -n 1 | tr -s ' ' | cut -d ' ' -f 4 | grep -xE '[0-9]+' || echo "$ENDLESS"; }

# Decisions

# decide_on_pruning COPIES DECIDED_COPIES FREE_KB LIVE_KB: `keep` all copies, or `delete` the oldest decided one.
# The disk is full when it has less free space than the live files take for each copy. An undecided copy stays even then, because it may
# be the only one of its writes, whereas a server on a full disk refuses writes and loses none.
decide_on_pruning() {
    local copies="$1" decided_copies="$2" free_kb="$3" live_kb="$4"
    if [ "$decided_copies" -eq 0 ]; then
        echo "keep: every copy waits for a person"
    elif [ "$free_kb" -lt $((copies * live_kb)) ]; then
        echo "delete: only $free_kb KB are free"
    elif [ "$copies" -gt "$MOST_KEPT" ]; then
        echo "delete: there are more than $MOST_KEPT copies"
    else
        echo "keep: there are at most $MOST_KEPT copies"
    fi
}

# Actions

# keep_pinned_files [VERDICT]: moves PINNED to KEPT, unless nothing in it can be missed. False if that fails.
# VERDICT is from `verdict_on`. Without one, the files count as holding writes that the stack may lack.
keep_pinned_files() {
    local verdict="${1:-}" folder
    read_note
    if ! has_files "$PINNED" || [ "$pinned_content" = restored ]; then
        return 0
    fi
    # Files without a key matter only if lost writes have deleted the keys.
    if [ "$pinned_content" = "empty:$(log_bytes "$PINNED")" ] && [ "${verdict:-covered}" = covered ]; then
        return 0
    fi
    if [ -n "$verdict" ]; then
        echo "$verdict" > "$PINNED/verdict" || return 1
    fi

    while folder=$KEPT/$(date -u +%Y%m%dT%H%M%SZ) && [ -e "$folder" ]; do
        sleep 0.2
    done
    mkdir -p "$KEPT" || return 1
    mv "$PINNED" "$folder" || return 1
    if ! is_decided "$folder"; then
        say "the replaced data files may hold writes that the stack lacks: kept in $folder; see redis-topologies kept list"
    fi
}

# Deletes one copy after the other, until `decide_on_pruning` keeps the rest.
prune_kept_files() {
    local folder copies decided_copies oldest_decided live_total decision
    while :; do
        copies=0
        decided_copies=0
        oldest_decided=''
        for folder in "$KEPT"/*; do
            has_files "$folder" || continue
            copies=$((copies + 1))
            if is_decided "$folder"; then
                decided_copies=$((decided_copies + 1))
                oldest_decided=${oldest_decided:-$folder}
            fi
        done
        [ "$copies" -gt 0 ] || return 0

        live_total=$(du -skc "$DATA/appendonlydir" "$DATA/dump.rdb" 2>/dev/null | tail -n 1) # "KILOBYTES total"
        decision=$(decide_on_pruning "$copies" "$decided_copies" "$(free_kilobytes)" "${live_total%%[!0-9]*}")
        [ "${decision%%: *}" = delete ] || return 0
        rm -rf "$oldest_decided" || return 1
    done
}

# Monitoring reads only INFO. So a node signals to it with commands that nobody else has a use for, which INFO counts
# (topologies/monitoring/alerts.py): one once after a crash, the others at each review while data files are gone, while the node
# is closed for a restore, and while kept files wait for a person.
signal_to_monitoring() {
    local folder
    if [ -e "$CRASHED" ] && me LATENCY HELP | grep -q '^LATENCY'; then
        rm -f "$CRASHED"
    fi
    if lacks_data_files; then
        ask monitor 127.0.0.1 "$PORT" CLIENT HELP >/dev/null
    fi
    if [ -e "$DATA/fenced" ] && ! grep -qs migration-from- "$DATA/fenced"; then # A migration stays closed until its cut-over.
        me ACL HELP >/dev/null
    fi
    for folder in "$KEPT"/*; do
        if [ -d "$folder" ] && ! is_decided "$folder"; then
            ask monitor 127.0.0.1 "$PORT" COMMAND HELP >/dev/null
            break
        fi
    done
}
