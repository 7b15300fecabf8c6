# Notes when this node starts, ends and changes its role, for topologies/events/node_events.py (docs/decisions/events.md).
# Nothing here runs while the node is idle, and a record that cannot be written is left out.
. "$scripts/event_files.sh"
OPEN_RUN=$EVENTS/open-run # exists from the record of a start until that of its end
INCIDENT=$EVENTS/incident # `status` reads the records only if this file is new
HANDOVERS=$RUN/handovers  # how many had been announced after the last promotion
STEP_DOWN_SECONDS=5

# Prints the Unix time. The `date` of busybox may not know fractions of a second.
event_time() {
    local now
    now=$(date +%s.%N)
    case ${now#*.} in
        '' | *[!0-9]*) echo "${now%%.*}" ;;
        *) echo "${now%??????}" ;;
    esac
}

# note_event SUBJECT TIME KIND [NAME=VALUE…]: no value may contain a quote or a backslash.
note_event() {
    local subject="$1" record="{\"at\":$2,\"kind\":\"$3\"" pair
    shift 3
    for pair; do
        record="$record,\"${pair%%=*}\":\"${pair#*=}\""
    done
    append_event "$subject" "$record}" 2>/dev/null || :
}

mark_incident() { touch "$INCIDENT" 2>/dev/null || :; }

# Runs

# Prints when the last run has last recorded a sample. A node without peers records none while it is idle.
last_sign_of_life() {
    [ -n "$SHARD_PEERS" ] || return 0
    stat -c %Y "$OPEN_RUN" "$LAST_OFFSET" "$HISTORIES"/* 2>/dev/null | sort -n | tail -n 1
}

note_kill() {
    local is_restore=''
    if is_being_restored; then # A restore kills the nodes, so that they save nothing over its files.
        is_restore=yes
    fi
    note_event runs "$(event_time)" killed "seen_at=$(last_sign_of_life)" "is_restore=$is_restore"
    rm -f "$OPEN_RUN"
    if [ -z "$is_restore" ]; then
        mark_incident
    fi
}

# For a start, before it changes a file. Nobody has noted the end of the last run if its whole container was killed, or if its
# supervisor was of an earlier release.
note_missed_end() {
    if [ -e "$OPEN_RUN" ]; then
        note_kill
    elif [ -e "$EVENTS/runs" ]; then
        return 0
    elif [ -e "$RUNNING" ]; then
        note_kill
    elif [ -e "$PINNED/note" ]; then # A clean stop writes it last.
        note_event runs "$(date -r "$PINNED/note" +%s)" stopped status=0
    fi
}

note_start() {
    note_event runs "$(event_time)" started "address=$ADDRESS"
    touch "$OPEN_RUN" 2>/dev/null || :
}

note_failed_start() { note_event runs "$(event_time)" refused; }

# note_stop STATUS
note_stop() {
    local status="$1"
    note_event runs "$(event_time)" stopped "status=$status"
    rm -f "$OPEN_RUN"
}

# note_crash TIME STATUS: for a server that has ended without a signal to its container. With status 0, a client has sent SHUTDOWN.
note_crash() {
    local ended_at="$1" status="$2" limit=''
    if [ "$status" -eq 137 ]; then
        limit=$(exceeded_memory_limit)
    fi
    note_event runs "$ended_at" crashed "status=$status" "memory_limit=$limit"
    rm -f "$OPEN_RUN"
    mark_incident
}

# Roles

# For the sampler, which calls it with each sample. Only this function sets `followed`, the primary in the sample before.
watch_role() {
    if [ -n "${followed:-}" ] && [ -z "$link_primary" ]; then
        run_job note_promotion "$followed"
    fi
    followed=$link_primary
}

# announce_handover SUCCESSOR: after a stop, the successor cannot ask the former primary whether the failover was planned.
# So the primary sends it a command that no other client uses, and the successor reads that command's count in INFO.
announce_handover() {
    local successor="$1"
    ask admin "$successor" "$PORT" SLOWLOG HELP >/dev/null
}

announced_handovers() {
    ask monitor 127.0.0.1 "$PORT" INFO commandstats | sed -n 's/^cmdstat_slowlog|help:calls=\([0-9]*\),.*/\1/p'
}

has_new_handover() {
    local count known=''
    count=$(announced_handovers)
    read -r known 2>/dev/null < "$HANDOVERS"
    [ -n "$count" ] && [ "$count" != "$known" ]
}

# departure_of FORMER_PRIMARY: prints `handed_over`, `stepped_down` if it has become a replica as in any switchover, or `failed`.
departure_of() {
    local former="$1" until_ms role
    until_ms=$(($(now_ms) + STEP_DOWN_SECONDS * 1000))
    while role=$(role_of "$former") && [ "$role" = master ] && [ "$(now_ms)" -lt "$until_ms" ]; do
        sleep 0.2
    done
    if has_new_handover; then
        echo handed_over
    elif [ "$role" = slave ]; then
        echo stepped_down
    else
        echo failed
    fi
}

# A node that leaves a cluster becomes a primary without slots.
has_own_slots() { me CLUSTER NODES | grep 'myself,master' | cut -d ' ' -f 9- | grep -q .; }

# note_promotion FORMER_PRIMARY
note_promotion() {
    local former="$1" promoted_at history departure=''
    promoted_at=$(event_time)
    if [ -e "$DATA/fenced" ]; then # A restore sets the roles anew.
        return 0
    fi
    if [ "$TOPOLOGY" = cluster ] && ! has_own_slots; then
        return 0
    fi
    history=$(ask monitor 127.0.0.1 "$PORT" INFO replication | field master_replid2)
    case $former in
        "${ADDRESS%.*}".*) departure=$(departure_of "$former") ;;
        127.0.0.1) former=nobody ;;
        *) former=site ;;
    esac
    note_event roles "$promoted_at" promoted "former=$former" "history=$history" "departure=$departure"
    if [ "$departure" = failed ]; then
        mark_incident
    fi
    sleep 1 # A primary that has stepped down may announce that only now.
    announced_handovers > "$HANDOVERS"
}

# note_deposition SUCCESSOR: this node steps down, but the sentinels had replaced it without its knowledge.
note_deposition() {
    local successor="$1"
    note_event roles "$(event_time)" deposed "successor=$successor"
    mark_incident
}

# note_verdict HISTORY VERDICT: whether the stack has all writes of the pinned files (lost_writes.sh).
# Only a log has every write that its server has acknowledged, so a snapshot can show a loss, but cannot rule one out.
note_verdict() {
    local history="$1" verdict bytes
    read -r verdict bytes _ <<END
$2
END
    if [ "$verdict" = lacking ]; then
        note_event writes "$(event_time)" lacking "history=$history" "bytes=$bytes"
    elif [ "$verdict" = covered ] && [ -e "$PINNED/$MANIFEST" ]; then
        note_event writes "$(event_time)" covered "history=$history"
    else
        note_event writes "$(event_time)" unknown "history=$history"
    fi
}
