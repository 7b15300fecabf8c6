# Detects that a full sync has replaced a server's data: the server then has a replication id that does not continue the pinned files.
# Begin to read at `review_files`, which the watcher calls. It uses these variables of the supervisor and its watcher:
#   is_reviewed  `yes` if the last `review_pin` has succeeded
#   has_news     `yes` if a sample has shown a change since the last review (watcher.sh)
REVIEW_SECONDS=10
IDLE_REVIEWS_PER_PRUNE=6
NO_ANSWER=69 # a status of review_pin

# Facts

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

# True while a primary that has just started refuses writes (confirm.sh).
takes_no_writes() { [ "$(me CONFIG GET min-replicas-to-write | tail -n 1)" = "$NOBODY_HAS" ]; }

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

# True if the last review still holds, so that only the free space of the disk can have changed.
is_review_needless() {
    [ -n "${is_reviewed:-}" ] || return 1
    [ -z "${has_news:-}" ] && [ "${log_hole:-}" != found ]
}

# Actions

# keep_replaced_files INFO HISTORY RECEIVED PINNED_RECEIVED: keeps the pinned files, which are of that history, if a full sync has
# replaced their data. False if that fails.
keep_replaced_files() {
    local info="$1" history="$2" received="$3" received_before="$4" verdict
    if [ -e "$DATA/fenced" ]; then # a restore replaces them on purpose
        return 0
    fi
    if continues_history "$info" "$history" "$received" "$received_before" || has_only_changed_id "$info"; then
        if [ "$received" = replica ] && [ "$received_before" != replica ]; then # A former primary has needed no full sync.
            note_verdict "$history" covered
        fi
        return 0
    fi
    if [ ! -e "$HISTORIES/$history.reached" ]; then
        learn_reach "$history" "$PEERS" # A cluster moves replicas between shards, so any primary may have this history.
    fi
    if [ -e "$HISTORIES/$history.reached" ] || [ -e "$HISTORIES/$history.covered" ] || [ "$pinned_parent" = none ]; then
        verdict=$(verdict_on "$PINNED" "$history")
    else
        learn_reach "${pinned_parent#*@}" "$PEERS"
        verdict=$(verdict_after_promotion "$PINNED" "$history" "$pinned_parent")
    fi
    note_verdict "$history" "$verdict"
    keep_pinned_files "$verdict"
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
    elif is_unfollowed_primary "$info" "$received" && takes_no_writes; then
        return 0 # Its log was rewritten, but has no further writes. Only the pinned one shows where a lost end begins.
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

# A full sync may be coming, and right after it a switchover, with which the shard forgets the pinned history.
learn_reach_of_pin() {
    read_note
    if [ "$pinned_history" != unknown ] && [ ! -e "$HISTORIES/$pinned_history.reached" ]; then
        learn_reach "$pinned_history" "$SHARD_PEERS"
    fi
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
