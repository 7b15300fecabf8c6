# Keeps the data files that a full sync replaces, with a verdict on whether the stack lacks writes of theirs (docs/decisions/kept-files.md).
#
# A server gives no warning before a full sync. So PINNED always has hard links to its files: they take no space, grow with the append-only
# file, and outlive its deletion. When the server turns up with an unrelated replication id, that folder moves to KEPT.
# Begin to read at `pin_at_start`, `review_files` and `pin_at_stop`. They use these variables of the supervisor and its watcher:
#   is_reviewed  `yes` if the last `review_pin` has succeeded
#   continues    the histories that the server's title vouches for (common.sh)
#   has_news     `yes` if a sample has shown a change since the last review (watcher.sh)
#   handed_over  `yes` if `successor` has taken over from this node (handover.sh)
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

# Facts

# Reads PINNED/note, which describes the pinned files, into variables that no other function sets:
#   pinned_history   their replication id
#   pinned_content   `keys`; `empty:BYTES` if the server had none when its log had that size; or `restored`, which the backup still has
#   pinned_received  `replica`; or for a primary the bytes that it has received as a replica since its start, and `final` after a clean stop
#   pinned_parent    OFFSET@ID, the history from which the server's own branched off, or `none`; on a second line, which release 0.4 ignores
read_note() {
    pinned_received=''
    pinned_parent=''
    {
        read -r pinned_history pinned_content pinned_received
        read -r pinned_parent
    } 2>/dev/null < "$PINNED/note"
    if [ -z "$pinned_received" ]; then # the note is missing or cut short
        pinned_history=unknown
        pinned_content=keys
        pinned_received=0
    fi
    pinned_parent=${pinned_parent:-none}
}

has_files() {
    local folder="$1"
    [ -e "$folder/$MANIFEST" ] || [ -e "$folder/dump.rdb" ]
}

# True if the live files are the pinned ones, or have only grown. The manifest says nothing about that: Redis 8 replaces it at each shutdown.
is_pin_current() {
    local parts part
    if [ ! -e "$PINNED/$MANIFEST" ]; then
        [ "$PINNED/dump.rdb" -ef "$DATA/dump.rdb" ] || return 1
        return 0
    fi
    parts=$(log_files "$PINNED")
    for part in $parts; do
        [ "$part" -ef "$DATA/appendonlydir/${part##*/}" ] || return 1
        grep -qsF "file ${part##*/} " "$DATA/$MANIFEST" || return 1
    done
    [ -n "$parts" ]
}

# True if the server's role, files or history may have changed since the last review began.
has_changed_files() {
    local file
    for file in "$DATA/server.conf" "$DATA/nodes.conf" "$DATA/dump.rdb" "$DATA/appendonlydir" "$HISTORIES"; do
        if [ -e "$file" ] && ! [ "$PINNED/linked" -nt "$file" ]; then
            return 0
        fi
    done
    return 1
}

# is_decided FOLDER: true if the stack has the writes of that kept copy, so that it needs no person.
is_decided() {
    local folder="$1" verdict
    read -r verdict _ 2>/dev/null < "$folder/verdict" || return 1
    [ "$verdict" = covered ] || [ "$verdict" = merged ]
}

# A disk whose free space is unknown counts as endless, so that nothing is deleted for it.
free_kilobytes() { df -Pk "$DATA" | tail -n 1 | tr -s ' ' | cut -d ' ' -f 4 | grep -xE '[0-9]+' || echo "$ENDLESS"; }

# continues_history INFO HISTORY RECEIVED PINNED_RECEIVED: true when the server's data includes all of that history.
# The last two are `pinned_received` as it is now, and as it was at the last review.
continues_history() {
    local info="$1" history="$2" received="$3" received_before="$4" primary
    case $info in
        *"master_replid:$history"* | *"master_replid2:$history"*) return 0 ;;
        *replica_announced:0*) return 1 ;; # The primary of a standby is at the other site, and cannot be asked.
    esac
    if [ "$received" = replica ]; then
        primary=$(printf '%s\n' "$info" | field master_host)
        learn_reach "$history" "$primary"
        grep -qs "^$ENDLESS " "$HISTORIES/$history.reached"
    elif [ "$received" != "$received_before" ]; then # The slots that it imports count as received, too.
        [ "$received_before" = 0 ] && has_never_replicated "$info"
    else # A primary changes its id by itself, for example at its start. Its data is the same if it has received nothing.
        return 0
    fi
}

# has_never_replicated INFO: true for a primary without the former id that a promotion leaves, and without a backlog for replicas.
has_never_replicated() {
    local info="$1"
    case $info in
        *second_repl_offset:-1*repl_backlog_active:0*) return 0 ;;
        *) return 1 ;;
    esac
}

# has_only_changed_id INFO: true if the server has got another id, but no other data. It remembers just one former id, so two promotions
# between reviews hide the pinned history, and a primary's first replica does too. A full sync would have replaced the pinned files,
# or be about to.
has_only_changed_id() {
    local info="$1"
    case $info in
        *role:master* | *second_repl_offset:[0-9]*) ;;
        *) return 1 ;; # A replica without a former id has had a full sync.
    esac
    if [ -e "$PINNED/$MANIFEST" ]; then
        case $info in
            *aof_enabled:1*aof_rewrite_in_progress:0*aof_rewrite_scheduled:0*aof_last_bgrewrite_status:ok*) ;;
            *) return 1 ;; # The log of a full sync may be yet to come.
        esac
    elif ! me CONFIG GET repl-diskless-load | grep -q '^disabled'; then
        return 1 # A full sync leaves no snapshot.
    fi
    is_pin_current
}

# has_linked_former_log INFO: true if a replica has had a full sync, but the new links are still to the log from before it.
# A server writes its new log only after the sync.
has_linked_former_log() {
    local info="$1" base
    case $info in
        *"master_replid:$pinned_history"*) return 1 ;;
        *role:slave*second_repl_offset:-1*) base=$(log_files "$PINNED.new" '*.base.*') ;;
        *) return 1 ;;
    esac
    [ "$base" -ef "$PINNED/appendonlydir/${base##*/}" ]
}

# is_unfollowed_primary INFO RECEIVED: true for a primary that has neither copied a node nor been followed since its start.
is_unfollowed_primary() {
    local info="$1" received="$2"
    [ "$received" = 0 ] || return 1
    case $info in
        *sync_full:0*sync_partial_ok:0*connected_slaves:0*) return 0 ;;
        *) return 1 ;;
    esac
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

# Decisions

# decide_on_pruning COPIES DECIDED_COPIES FREE_KB LIVE_KB: `keep` all copies, `delete-decided` or `delete-undecided`.
# The disk is full when it has less free space than the live files take for each copy.
decide_on_pruning() {
    local copies="$1" decided_copies="$2" free_kb="$3" live_kb="$4"
    local needed_kb=$((copies * live_kb))
    if [ "$free_kb" -lt "$needed_kb" ] && [ "$decided_copies" -gt 0 ]; then
        echo "delete-decided: only $free_kb KB are free"
    elif [ "$free_kb" -lt "$needed_kb" ]; then
        echo "delete-undecided: only $free_kb KB are free"
    elif [ "$copies" -le "$MOST_KEPT" ]; then
        echo "keep: there are at most $MOST_KEPT copies"
    elif [ "$decided_copies" -gt 0 ]; then
        echo "delete-decided: there are more than $MOST_KEPT copies"
    else
        echo "keep: every copy waits for a person"
    fi
}

# Actions on the kept copies

# keep_pinned_files [VERDICT]: moves PINNED to KEPT, unless nothing in it can be missed. False if that fails.
# VERDICT is from `verdict_on`. Without one, the files count as holding writes that the stack may lack.
keep_pinned_files() {
    local verdict="${1:-}" folder
    read_note
    if ! has_files "$PINNED" || [ "$pinned_content" = restored ]; then
        return 0
    fi
    if [ "$pinned_content" = "empty:$(log_bytes "$PINNED")" ]; then
        case $verdict in
            *' '*) verdict="covered ${verdict#* }" ;; # The writes that the stack lacks have deleted every key.
            *) return 0 ;;
        esac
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

# delete_undecided_copy REASON FOLDER…: deletes the data files of the oldest of these copies. The largest one goes last, because after
# a wrong promotion the later copies are those of the smaller data set. The folder stays, so that a person still learns of the loss.
delete_undecided_copy() {
    local reason="$1" oldest="$2" second_oldest="${3:-}" folder
    shift
    folder=$oldest
    if [ -n "$second_oldest" ] && [ "$oldest" = "$(du -skl "$@" | sort -n | tail -n 1 | cut -f 2)" ]; then
        folder=$second_oldest
    fi
    rm -rf "$folder/appendonlydir" "$folder/dump.rdb" || return 1
    say "deleted the data files in $folder, because $reason"
}

# Deletes one copy after the other, until `decide_on_pruning` keeps the rest.
prune_kept_files() {
    local folder decided_copies oldest_decided live_total decision
    while :; do
        set -- # The arguments list the copies, the oldest first. A person may have given one a name with spaces.
        decided_copies=0
        oldest_decided=''
        for folder in "$KEPT"/*; do
            has_files "$folder" || continue
            set -- "$@" "$folder"
            if is_decided "$folder"; then
                decided_copies=$((decided_copies + 1))
                oldest_decided=${oldest_decided:-$folder}
            fi
        done
        [ $# -gt 0 ] || return 0

        live_total=$(du -skc "$DATA/appendonlydir" "$DATA/dump.rdb" 2>/dev/null | tail -n 1) # "KILOBYTES total"
        decision=$(decide_on_pruning $# "$decided_copies" "$(free_kilobytes)" "${live_total%%[!0-9]*}")
        case ${decision%%: *} in
            delete-decided) rm -rf "$oldest_decided" || return 1 ;;
            delete-undecided) delete_undecided_copy "${decision#*: }" "$@" || return 1 ;;
            *) return 0 ;;
        esac
    done
}

# Monitoring reads only INFO. So a node signals to it with two commands that nobody else has a use for, which INFO counts
# (topologies/monitoring/alerts.py): one once after a crash, the other at each review while kept files wait for a person.
signal_to_monitoring() {
    local folder
    if [ -e "$CRASHED" ] && me LATENCY HELP | grep -q '^LATENCY'; then
        rm -f "$CRASHED"
    fi
    for folder in "$KEPT"/*; do
        if [ -d "$folder" ] && ! is_decided "$folder"; then
            ask monitor 127.0.0.1 "$PORT" COMMAND HELP >/dev/null
            break
        fi
    done
}

# Actions on the pinned files

# Links the files that a server would load into PINNED.new. They count once `commit_pin` has run.
link_files() {
    local part
    rm -rf "$PINNED.new" || return 1
    mkdir -p "$PINNED.new" "$HISTORIES" || return 1
    true > "$PINNED.new/linked" || return 1 # for its time: the note is written later, when the files may have changed again
    if [ "$(last_append_only)" != no ] && [ -e "$DATA/$MANIFEST" ]; then
        mkdir "$PINNED.new/appendonlydir" || return 1
        ln "$DATA/$MANIFEST" "$PINNED.new/$MANIFEST" || return 1
        for part in $(log_files "$PINNED.new"); do
            ln "$DATA/appendonlydir/${part##*/}" "$part" || return 1
        done
    elif [ -e "$DATA/dump.rdb" ] && [ "$(declared_persistence)" = yes ]; then
        ln "$DATA/dump.rdb" "$PINNED.new/"
    fi
}

# commit_pin HISTORY CONTENT RECEIVED PARENT: puts the new links in place of the pinned ones, with that note (`read_note`).
commit_pin() {
    local history="$1" content="$2" received="$3" parent="$4"
    printf '%s %s %s\n%s\n' "$history" "$content" "$received" "$parent" > "$PINNED.new/note" || return 1
    rm -rf "$PINNED" || return 1
    mv "$PINNED.new" "$PINNED"
}

# adopt_history INFO CONTENT RECEIVED: commits the new links as files of the server's present history.
adopt_history() {
    local info="$1" content="$2" received="$3" history branch_offset former_history parent=none
    history=$(printf '%s\n' "$info" | field master_replid)
    branch_offset=$(printf '%s\n' "$info" | field second_repl_offset)
    if [ "${branch_offset:-0}" -gt 0 ]; then
        former_history=$(printf '%s\n' "$info" | field master_replid2)
        parent=$((branch_offset - 1))@$former_history
    fi
    if [ -e "$HISTORIES/$history.vouched" ] || [ -e "$HISTORIES/$history.reached" ]; then # that history goes on beyond them
        rm -f "$HISTORIES/$history.vouched" "$HISTORIES/$history.reached"
    fi
    commit_pin "$history" "$content" "$received" "$parent"
}

# keep_replaced_files INFO HISTORY RECEIVED PINNED_RECEIVED: keeps the pinned files, which are of that history, if a full sync has
# replaced their data. False if that fails.
keep_replaced_files() {
    local info="$1" history="$2" received="$3" received_before="$4"
    if [ -e "$DATA/fenced" ]; then # a restore replaces them on purpose
        return 0
    fi
    if continues_history "$info" "$history" "$received" "$received_before" || has_only_changed_id "$info"; then
        return 0
    fi
    if [ ! -e "$HISTORIES/$history.reached" ]; then
        learn_reach "$history" "$PEERS" # A cluster moves replicas between shards, so any primary may have this history.
    fi
    keep_pinned_files "$(verdict_on "$PINNED" "$history")"
}

# renew_pin INFO RECEIVED PINNED_HISTORY PINNED_PARENT: commits the new links, with what the server says about its data.
renew_pin() {
    local info="$1" received="$2" history="$3" parent="$4" content
    case $info in
        *:keys=*) content=keys ;;
        *) content=empty:$(log_bytes "$PINNED.new") ;;
    esac
    if [ "$history" = unknown ]; then
        adopt_history "$info" "$content" "$received"
    elif is_unfollowed_primary "$info" "$received" && is_pin_current; then
        # The id of a primary that has just started means nothing to others until one has followed it. It may yet have to follow them.
        commit_pin "$history" "$content" "$received" "$parent"
    else
        adopt_history "$info" "$content" "$received"
    fi
}

# Pins the current files, and keeps the former ones if need be. False while the server cannot say whose data it has.
# It links before it asks: a full sync in between must not pass for an ordinary rewrite.
review_pin() {
    local info received
    is_reviewed=''
    link_files 2>/dev/null || return 1
    info=$(ask monitor 127.0.0.1 "$PORT" INFO persistence stats replication keyspace)
    read_note
    case $info in
        *loading:1* | *master_sync_in_progress:1*) return 1 ;;
        *master_link_down_since_seconds:-1*) # It has not been in sync since its start.
            if [ "$pinned_content" = keys ] && has_loaded_empty_log "$info"; then
                commit_pin "$pinned_history" "empty:$(log_bytes "$PINNED.new")" "$pinned_received" "$pinned_parent"
            fi
            return 1
            ;;
        *role:master*) received=$(printf '%s\n' "$info" | field total_net_repl_input_bytes) ;;
        *role:slave*) received=replica ;;
        *) return "$NO_ANSWER" ;;
    esac
    if has_linked_former_log "$info"; then # It is no part of the new history. Without `linked`, the next review is due at once.
        rm -rf "$PINNED.new/appendonlydir" "$PINNED.new/linked" || return 1
    fi
    keep_replaced_files "$info" "$pinned_history" "$received" "$pinned_received" || return 1
    renew_pin "$info" "$received" "$pinned_history" "$pinned_parent" || return 1
    is_reviewed=yes
}

# While the server runs

# True if the last review still holds, so that only the free space of the disk can have changed.
is_review_needless() {
    [ -n "${is_reviewed:-}" ] || return 1
    [ -z "${has_news:-}" ] && [ "${log_hole:-}" != found ]
}

# Called once a second beside the server. It asks the server when its files or its role have changed, and every REVIEW_SECONDS if the
# sampler has news. Only this function uses `files_due_in` and `idle_reviews`.
review_files() {
    files_due_in=$((${files_due_in:-0} - 1))
    if has_changed_files; then # that cannot wait
        files_due_in=0
    elif [ "$files_due_in" -gt 0 ]; then
        return 0
    elif is_review_needless; then
        files_due_in=$REVIEW_SECONDS
        idle_reviews=$((${idle_reviews:-0} + 1))
        if [ $((idle_reviews % IDLE_REVIEWS_PER_PRUNE)) -eq 0 ]; then
            prune_kept_files
        fi
        signal_to_monitoring
        return 0
    fi

    has_news=''
    if review_pin; then
        files_due_in=$REVIEW_SECONDS
    else
        files_due_in=0
        learn_reach_of_pin
    fi
    prune_kept_files
    rewrite_log_with_hole
    back_up_cluster_state
    signal_to_monitoring
    return 0
}

# A full sync may be coming, and right after it a switchover, with which the shard forgets the pinned history.
learn_reach_of_pin() {
    read_note
    if [ "$pinned_history" != unknown ] && [ ! -e "$HISTORIES/$pinned_history.reached" ]; then
        learn_reach "$pinned_history" "$SHARD_PEERS"
    fi
}

# At the start

# parent_within PARENT REACH: prints the parent of a log that reaches that offset. A power cut may have left it shorter than the branch.
parent_within() {
    local parent="$1" reach="$2"
    if [ "$parent" = none ] || [ "${parent%@*}" -le "$reach" ]; then
        echo "$parent"
    else
        echo "$reach@${parent#*@}"
    fi
}

# vouch_for_files CLAIM PARENT: sets `continues` to the histories that the live files stand for.
# OFFSET@ID means up to that offset. A bare id means all of it, after a clean stop, so that replicas keep nothing.
vouch_for_files() {
    local claim="$1" parent="$2"
    continues=$claim
    if [ "$parent" != none ]; then
        continues=$claim,$parent
    fi
}

# vouch_again HISTORY: sets `continues` as an earlier start did, unless the log has shrunk. What it has gained is no part of that history.
vouch_again() {
    local record="$HISTORIES/$1.vouched"
    if [ "$(log_bytes "$DATA")" -ge "$(cut -d ' ' -f 1 "$record")" ]; then
        continues=$(cut -d ' ' -f 2 "$record")
    fi
}

# keep_outdated_pin PINNED_HISTORY LIVE_HISTORY: the files have changed after the last review. A full sync may have replaced them,
# unless the samples tell otherwise. False if they cannot be kept.
keep_outdated_pin() {
    local history="$1" live_history="$2" verdict
    if [ -e "$DATA/fenced" ]; then # a restore replaces them on purpose
        return 0
    fi
    if [ -z "$SHARD_PEERS" ]; then # there is nobody to sync from
        return 0
    fi
    if [ "$live_history" = unknown ]; then
        verdict=''
    elif [ "$live_history" = "$history" ]; then
        verdict=covered
    else
        verdict=$(verdict_on "$PINNED" "$history")
    fi
    keep_pinned_files "$verdict"
}

# Marks the run as begun, and removes the records that it has no use for.
begin_records() {
    mkdir -p "$HISTORIES" || return 1
    true > "$RUNNING" || return 1
    rm -f "$HISTORIES"/*.reached || return 1
    # shellcheck disable=SC2012,SC2046 # the names are ids
    (cd "$HISTORIES" && rm -f $(ls -t | sed "1,${MOST_RECORDS}d"))
    return 0
}

# Pins the files with which the server starts, and sets `continues`. False if they cannot be pinned.
pin_at_start() {
    local history content parent reach
    if [ -e "$RUNNING" ] && ! is_being_restored; then
        mv "$RUNNING" "$CRASHED"
    fi

    read_note
    history=$pinned_history
    content=$pinned_content
    parent=$pinned_parent
    if ! is_pin_current; then
        history=$(history_of_log) || history=unknown
        content=keys
        parent=none
        keep_outdated_pin "$pinned_history" "$history" || return 1
    elif [ -e "$HISTORIES/$history.vouched" ]; then
        vouch_again "$history"
    elif [ "$pinned_received" = final ]; then
        vouch_for_files "$history" "$parent"
    elif reach=$(reach_of "$history" "$(log_bytes "$DATA")"); then
        parent=$(parent_within "$parent" "$reach")
        vouch_for_files "$reach@$history" "$parent"
    fi
    if is_being_restored; then # the restore may open this node before its first review
        content=restored
    fi

    begin_records || return 1
    if [ -n "${continues:-}" ]; then
        echo "$(log_bytes "$DATA") $continues" > "$HISTORIES/$history.vouched" || return 1
    fi
    link_files || return 1
    commit_pin "$history" "$content" 0 "$parent"
}

# At the stop

# A server at maxclients does not answer this script either. The last review then still counts for a primary whose role and files are
# the same. Otherwise its next start would vouch only for what was last sampled, and its replicas would report the rest as lost.
review_pin_before_stop() {
    review_pin
    [ $? -eq "$NO_ANSWER" ] || return 0
    read_note
    if [ "$pinned_received" = replica ] || ! was_primary; then
        return 0
    fi
    if is_pin_current && [ "$HISTORIES/$pinned_history" -nt "$RUNNING" ]; then # the note is from this run
        say "the server does not answer, but is still primary with the same files: they have all of its history"
        is_reviewed=yes
    fi
}

# Runs after a clean stop, which may have written a snapshot.
pin_at_stop() {
    local history received parent offset successor_history=''
    rm -f "$RUNNING"
    [ -n "${is_reviewed:-}" ] || return 0
    link_files || return 0

    read_note
    history=$pinned_history
    received=$pinned_received
    parent=$pinned_parent
    if [ -n "$handed_over" ]; then
        successor_history=$(ask monitor "$successor" "$PORT" INFO replication | field master_replid)
    elif [ "$received" != replica ]; then
        received=final
    fi

    if [ -n "$successor_history" ] && [ "$successor_history" != "$history" ]; then
        # The successor has everything that this node had, so the files are the beginning of its history.
        history=$successor_history
        parent=none
        echo "$(log_bytes "$PINNED.new") 0 0 0" > "$HISTORIES/$history"
    elif [ -e "$PINNED.new/dump.rdb" ] && read -r _ _ offset _ 2>/dev/null < "$HISTORIES/$history"; then
        # The snapshot has every write up to the last sample.
        echo "0 $offset $offset 0" > "$HISTORIES/$history"
    fi
    commit_pin "$history" "$pinned_content" "$received" "$parent"
}
