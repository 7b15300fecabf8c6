# A server that loads an append-only file forgets its replication id and offset. These functions carry both across a restart, and put
# them into the process title, where other nodes read how much of a history this node has (lost_writes.sh, newer_copy.sh).
# Begin to read at `pin_at_start` and `pin_at_stop`. They use these variables of the supervisor:
#   continues    the histories that the server's title vouches for (common.sh)
#   is_reviewed  `yes` if the last `review_pin` has succeeded (full_sync.sh)
#   handed_over  `yes` if `successor` has taken over from this node (handover.sh)
RUNNING=$DATA/running # exists from a start until a clean stop
CRASHED=$DATA/crashed # the same file after a run without a clean stop, until monitoring can learn of it
MOST_RECORDS=50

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
    local history="$1"
    local record="$HISTORIES/$history.vouched"
    if [ "$(log_bytes "$DATA")" -ge "$(cut -d ' ' -f 1 "$record")" ]; then
        continues=$(cut -d ' ' -f 2 "$record")
        note_log_tail "$history" "$(cut -d ' ' -f 1 "$record")"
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
        note_log_tail "$history" "$(log_bytes "$DATA")"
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
