# Keeps the data files that a full sync replaces, with a verdict on whether the stack lacks writes of theirs (docs/decisions/kept-files.md).
#
# A server gives no warning before a full sync. So PINNED always has hard links to its files: they take no space, grow with the append-only
# file, and outlive its deletion. When the server turns up with an unrelated replication id, that folder moves to KEPT.
. "$scripts/history.sh"
. "$scripts/log_holes.sh"
PINNED=$DATA/pinned
KEPT=$DATA/kept # read by topologies/docker/volumes/kept_files.py
RUNNING=$DATA/running # exists from a start until a clean stop
CRASHED=$DATA/crashed # the same file after a run without a clean stop, until monitoring can learn of it
MOST_KEPT=3
REVIEW_SECONDS=10
IDLE_REVIEWS_PER_PRUNE=6
MOST_RECORDS=50
NO_ANSWER=69 # a status of review_pin

link_files() {
    local file
    rm -rf "$PINNED.new" && mkdir -p "$PINNED.new" "$HISTORIES" || return
    if [ "$(last_append_only)" != no ] && [ -e "$DATA/$MANIFEST" ]; then
        mkdir "$PINNED.new/appendonlydir" && ln "$DATA/$MANIFEST" "$PINNED.new/$MANIFEST" || return
        for file in $(log_files "$PINNED.new"); do ln "$DATA/appendonlydir/${file##*/}" "$file" || return; done
    elif [ -e "$DATA/dump.rdb" ] && [ "$(declared_persistence)" = yes ]; then
        ln "$DATA/dump.rdb" "$PINNED.new/"
    fi
}

# The note says of the pinned files:
#   history   their replication id
#   content   `keys`; `empty:BYTES` if the server had none when its log had that size; or `restored`, which the backup still has
#   received  `replica`; or for a primary the bytes that it has received as a replica since its start, and `final` after a clean stop
#   parent    OFFSET@ID, the history from which the server's own branched off, or `none`; on a second line, which release 0.4 ignores
# These two functions use the caller's variables of those names.
read_note() {
    history='' content='' received='' parent=''
    { read -r history content received; read -r parent; } 2>/dev/null < "$PINNED/note"
    [ -n "$received" ] || history=unknown content=keys received=0
    parent=${parent:-none}
}
commit_pin() {
    printf '%s %s %s\n%s\n' "$history" "$content" "$received" "$parent" > "$PINNED.new/note" && rm -rf "$PINNED" && mv "$PINNED.new" "$PINNED"
}

has_files() { [ -e "$1/$MANIFEST" ] || [ -e "$1/dump.rdb" ]; }

# True if the live files are the pinned ones, or have only grown. The manifest says nothing about that: Redis 8 replaces it at each shutdown.
is_pin_current() {
    local file
    [ -e "$PINNED/$MANIFEST" ] || { [ "$PINNED/dump.rdb" -ef "$DATA/dump.rdb" ]; return; }
    # shellcheck disable=SC2046 # one argument for each file
    set -- $(log_files "$PINNED")
    for file; do [ "$file" -ef "$DATA/appendonlydir/${file##*/}" ] && grep -qsF "file ${file##*/} " "$DATA/$MANIFEST" || return; done
    [ $# -gt 0 ]
}

# keep_pinned_files [VERDICT]: without a verdict, they count as holding writes that the stack may lack.
keep_pinned_files() {
    local history content received parent folder
    read_note
    has_files "$PINNED" && [ "$content" != restored ] || return 0
    if [ "$content" = "empty:$(log_bytes "$PINNED")" ]; then
        case ${1:-} in
            *' '*) set -- "covered ${1#* }" ;; # the writes that the stack lacks have deleted every key
            *) return 0 ;;
        esac
    fi
    [ -z "${1:-}" ] || echo "$1" > "$PINNED/verdict" || return
    while folder=$KEPT/$(date -u +%Y%m%dT%H%M%SZ) && [ -e "$folder" ]; do sleep 0.2; done
    mkdir -p "$KEPT" && mv "$PINNED" "$folder" || return
    is_decided "$folder" || say "the replaced data files may hold writes that the stack lacks: kept in $folder; see redis-topologies kept list"
}

is_decided() {
    local verdict
    read -r verdict _ 2>/dev/null < "$1/verdict" && { [ "$verdict" = covered ] || [ "$verdict" = merged ]; }
}

free_kilobytes() { df -Pk "$DATA" | tail -n 1 | tr -s ' ' | cut -d ' ' -f 4 | grep -xE '[0-9]+' || echo "$ENDLESS"; }

# Copies that are settled go when there are too many, the oldest first. Others go only when the disk has less free space than the live files
# take for each copy: the largest last, because after a wrong promotion the later copies are those of the smaller data set. Their folders
# stay, so that a person still learns of the loss.
prune_kept_files() {
    local folder settled live_kb free_kb
    while :; do
        set -- && settled=''
        for folder in "$KEPT"/*; do
            has_files "$folder" && set -- "$@" "$folder" && is_decided "$folder" && settled=${settled:-$folder}
        done
        [ $# -gt 0 ] || return 0
        live_kb=$(du -skc "$DATA/appendonlydir" "$DATA/dump.rdb" 2>/dev/null | tail -n 1 | cut -f 1)
        free_kb=$(free_kilobytes)
        if [ "$free_kb" -ge $(($# * live_kb)) ]; then
            [ $# -gt "$MOST_KEPT" ] && [ -n "$settled" ] || return 0
        elif [ -z "$settled" ]; then
            [ $# -eq 1 ] || [ "$1" != "$(du -skl "$@" | sort -n | tail -n 1 | cut -f 2)" ] || shift
            rm -rf "$1/appendonlydir" "$1/dump.rdb" || return
            say "deleted the data files in $1, because only $free_kb KB are free"
        fi
        [ -z "$settled" ] || rm -rf "$settled" || return
    done
}

# continues_history INFO RECEIVED: true when the server's data includes all of the caller's `history`.
continues_history() {
    case $1 in *"master_replid:$history"* | *"master_replid2:$history"*) return 0 ;; esac
    case $1 in *replica_announced:0*) return 1 ;; esac # the primary of a standby is at the other site
    [ "$2" = replica ] || { [ "$2" = "$received" ]; return; } # a primary changes its id by itself, for example at its start
    learn_reach "$history" "$(printf '%s\n' "$1" | field master_host)"
    grep -qs "^$ENDLESS " "$HISTORIES/$history.reached"
}

# has_only_branched INFO: true if the server has changed its history by promotions alone. It remembers just one former id, so two
# promotions between reviews hide the caller's `history`. A full sync would have replaced the pinned files, or be about to.
has_only_branched() {
    case $1 in *second_repl_offset:[0-9]*) ;; *) return 1 ;; esac
    if [ -e "$PINNED/$MANIFEST" ]; then
        case $1 in *aof_enabled:1*aof_rewrite_in_progress:0*aof_rewrite_scheduled:0*aof_last_bgrewrite_status:ok*) ;; *) return 1 ;; esac
    else
        me CONFIG GET repl-diskless-load | grep -q '^disabled' || return
    fi
    is_pin_current
}

# has_loaded_empty_log INFO: true if a replica has found no key in the pinned log, as after a restart before its first sync.
# A full sync that fails also leaves it without keys, so it must not have received anything.
has_loaded_empty_log() {
    local info="$1"
    case $info in
        *:keys=*) return 1 ;;
        *aof_enabled:1*total_net_repl_input_bytes:0*) [ -e "$PINNED/$MANIFEST" ] && is_pin_current ;;
        *) return 1 ;;
    esac
}

# Pins the current files, and keeps the former ones if need be. False while the server cannot say whose data it has.
# It links before it asks: a full sync in between must not pass for an ordinary rewrite.
review_pin() {
    local history content received parent info now_received
    is_reviewed=''
    link_files 2>/dev/null || return
    info=$(ask monitor 127.0.0.1 "$PORT" INFO persistence stats replication keyspace)
    read_note
    case $info in
        *loading:1* | *master_sync_in_progress:1*) return 1 ;;
        *master_link_down_since_seconds:-1*)
            if [ "$content" = keys ] && has_loaded_empty_log "$info"; then
                content=empty:$(log_bytes "$PINNED.new")
                commit_pin
            fi
            return 1
            ;;
        *role:master*) now_received=$(printf '%s\n' "$info" | field total_net_repl_input_bytes) ;;
        *role:slave*) now_received=replica ;;
        *) return "$NO_ANSWER" ;;
    esac
    if [ ! -e "$DATA/fenced" ] && ! continues_history "$info" "$now_received" && ! has_only_branched "$info"; then
        # A cluster moves replicas between shards, so any primary may be the one that has this history.
        [ -e "$HISTORIES/$history.reached" ] || learn_reach "$history" "$PEERS"
        keep_pinned_files "$(verdict_on "$PINNED" "$history")" || return
    fi
    # The id of a primary that has just started means nothing to others until one of them has followed it. It may yet have to follow them.
    case $history,$now_received,$info in
        unknown,*) adopt_history "$info" ;;
        *,0,*sync_full:0*sync_partial_ok:0*connected_slaves:0*) is_pin_current || adopt_history "$info" ;;
        *) adopt_history "$info" ;;
    esac
    case $info in *:keys=*) content=keys ;; *) content=empty:$(log_bytes "$PINNED.new") ;; esac
    received=$now_received
    commit_pin && is_reviewed=yes
}

# adopt_history INFO: sets the caller's `history` and `parent` to the server's.
adopt_history() {
    local branched
    history=$(printf '%s\n' "$1" | field master_replid) parent=none
    branched=$(printf '%s\n' "$1" | field second_repl_offset)
    [ "${branched:-0}" -le 0 ] || parent=$((branched - 1))@$(printf '%s\n' "$1" | field master_replid2)
    [ ! -e "$HISTORIES/$history.vouched" ] || rm -f "$HISTORIES/$history.vouched"
}

has_changed_files() {
    local file
    for file in "$DATA/server.conf" "$DATA/nodes.conf" "$DATA/dump.rdb" "$DATA/appendonlydir" "$HISTORIES"; do
        [ "$PINNED/note" -nt "$file" ] || [ ! -e "$file" ] || return 0
    done
    return 1
}

# Monitoring reads only INFO. So a node signals to it with two commands that nobody else has a use for, which INFO counts
# (topologies/monitoring/alerts.py): one once after a crash, the other at each review while kept files wait for a person.
signal_to_monitoring() {
    local folder
    [ ! -e "$CRASHED" ] || ! me LATENCY HELP | grep -q '^LATENCY' || rm -f "$CRASHED"
    for folder in "$KEPT"/*; do
        [ -d "$folder" ] && ! is_decided "$folder" && ask monitor 127.0.0.1 "$PORT" COMMAND HELP >/dev/null && break
    done
}

# Called once a second beside the server. It asks the server when its files or its role have changed, and every REVIEW_SECONDS if the
# sampler has news. Otherwise nothing but the free space of the disk can have changed.
review_files() {
    local history content received parent
    files_due_in=$((${files_due_in:-0} - 1))
    if ! has_changed_files; then
        [ "$files_due_in" -le 0 ] || return 0
        if [ -n "${is_reviewed:-}" ] && [ -z "${has_news:-}" ] && [ "${log_hole:-}" != found ]; then
            files_due_in=$REVIEW_SECONDS idle_reviews=$((${idle_reviews:-0} + 1))
            [ $((idle_reviews % IDLE_REVIEWS_PER_PRUNE)) -ne 0 ] || prune_kept_files
            signal_to_monitoring
            return 0
        fi
    fi
    has_news=''
    if review_pin; then
        files_due_in=$REVIEW_SECONDS
    else # a full sync may be coming, and right after it a switchover, with which the shard forgets this node's history
        files_due_in=0
        read_note
        [ "$history" = unknown ] || [ -e "$HISTORIES/$history.reached" ] || learn_reach "$history" "$SHARD_PEERS"
    fi
    prune_kept_files
    rewrite_log_with_hole
    back_up_cluster_state
    signal_to_monitoring
    return 0
}

# Sets `continues`, which the server's title shows (common.sh), to the histories that the caller's note and the files stand for. OFFSET@ID
# means up to that offset. A bare id means all of it, after a clean stop, so that replicas keep nothing.
vouch_for_files() {
    local reach
    if [ "$received" = final ]; then
        continues=$history
    else
        reach=$(reach_of "$history" "$(log_bytes "$DATA")") || return 0
        continues=$reach@$history
        [ "$parent" = none ] || [ "${parent%@*}" -le "$reach" ] || parent=$reach@${parent#*@}
    fi
    [ "$parent" = none ] || continues=$continues,$parent
}

# Files that changed after the last review may have been replaced by a full sync, unless the samples tell otherwise. A restore replaces them on purpose.
pin_at_start() {
    local history content received parent sampled verdict=covered
    [ ! -e "$RUNNING" ] || is_being_restored || mv "$RUNNING" "$CRASHED"
    read_note
    if ! is_pin_current; then
        sampled=$(history_of_log) || sampled=unknown verdict=''
        [ -z "$verdict" ] || [ "$sampled" = "$history" ] || verdict=$(verdict_on "$PINNED" "$history")
        [ -e "$DATA/fenced" ] || [ -z "$SHARD_PEERS" ] || keep_pinned_files "$verdict" || return
        history=$sampled content=keys parent=none
    elif [ ! -e "$HISTORIES/$history.vouched" ]; then
        vouch_for_files
    elif [ "$(log_bytes "$DATA")" -ge "$(cut -d ' ' -f 1 "$HISTORIES/$history.vouched")" ]; then
        continues=$(cut -d ' ' -f 2 "$HISTORIES/$history.vouched") # what the log has gained since then is no part of that history
    fi
    received=0
    ! is_being_restored || content=restored # the restore may open this node before its first review
    mkdir -p "$HISTORIES" && true > "$RUNNING" && rm -f "$HISTORIES"/*.reached || return
    # shellcheck disable=SC2012,SC2046 # the names are ids
    (cd "$HISTORIES" && rm -f $(ls -t | sed "1,${MOST_RECORDS}d"))
    [ -z "${continues:-}" ] || echo "$(log_bytes "$DATA") $continues" > "$HISTORIES/$history.vouched" || return
    link_files && commit_pin
}

# A server at maxclients does not answer this script either. The last review then still counts for a primary whose role and files are
# the same. Otherwise its next start would vouch only for what was last sampled, and its replicas would report the rest as lost.
review_pin_before_stop() {
    local history content received parent
    review_pin
    [ $? -eq "$NO_ANSWER" ] || return 0
    read_note
    if [ "$received" = replica ] || ! was_primary || ! is_pin_current; then return 0; fi
    if [ "$HISTORIES/$history" -nt "$RUNNING" ]; then # the note is from this run
        say "the server does not answer, but is still primary with the same files: they have all of its history"
        is_reviewed=yes
    fi
}

# Runs after a clean stop, which may have written a snapshot. A successor has everything that this node had.
pin_at_stop() {
    local history content received parent offset successors=''
    rm -f "$RUNNING"
    [ -n "${is_reviewed:-}" ] && link_files || return 0
    read_note
    [ -z "$handed_over" ] || successors=$(ask monitor "$successor" "$PORT" INFO replication | field master_replid)
    if [ -n "$successors" ] && [ "$successors" != "$history" ]; then
        history=$successors parent=none
        echo "$(log_bytes "$PINNED.new") 0 0 0" > "$HISTORIES/$history"
    elif [ -e "$PINNED.new/dump.rdb" ] && read -r _ _ offset _ 2>/dev/null < "$HISTORIES/$history"; then
        echo "0 $offset $offset 0" > "$HISTORIES/$history"
    fi
    [ -n "$handed_over" ] || [ "$received" = replica ] || received=final
    commit_pin
}
