# Decides which node of the other site a standby node follows, from the INFO texts in ANSWERS. Begin to read at `choose_step`.
# It runs every second, so it starts no process and changes nothing but variables. Each group of them is set in one place:
#   info_…    one node, by `read_info`
#   own_…     this node, by `read_self`
#   source_…  the primary of the other site, by `find_primary` and `read_source`
#   step…     the result, by `choose_step` and the functions that it calls
# shellcheck disable=SC2034 # standby.sh reads them
CR=$(printf '\r')
MIN_KEYS_PERCENT=90
HEARTBEAT_SECONDS=3 # the precision of a heartbeat (standby_source.sh): its period, and three clocks in whole seconds
CUT_OFF_SECONDS=5 # of silence between a primary and its replica
STALLED_SECONDS=12 # a primary pings every 10 s

# Facts

# read_info NAME: reads that file of ANSWERS. `info_role` is empty without an answer.
read_info() {
    local answer="$ANSWERS/$1" name value
    info_role='' info_run_id='' info_version=0 info_clock=0 info_uptime=0 info_is_busy='' info_has_log='' info_has_copied=''
    info_history='' info_former_history='' info_fork_offset=0 info_offset=0 info_backlog=0
    info_upstream='' info_link=down info_silence=0 info_priority=0 info_announced=1 info_counts_replicas=''
    info_last_run=0     # see standby_source.sh
    info_replicas=0     # those in sync, without the nodes of a standby
    info_keys=0
    info_lasting_keys=0 # those without an expiry
    while IFS=":$CR" read -r name value _; do
        case $name:$value in
            role:*) info_role=$value ;;
            run_id:*) info_run_id=$value ;;
            redis_version:* | valkey_version:*) note_version "$value" ;;
            server_time_usec:*) info_clock=${value%??????} ;;
            uptime_in_seconds:*) info_uptime=$value ;;
            config_file:/tmp/complete-until-*) note_last_run "$value" ;;
            loading:0 | master_sync_in_progress:0 | aof_enabled:0 | total_net_repl_input_bytes:0) ;;
            loading:* | master_sync_in_progress:*) info_is_busy=yes ;;
            aof_enabled:*) info_has_log=yes ;;
            total_net_repl_input_bytes:*) info_has_copied=yes ;;
            master_host:*) info_upstream=$value ;;
            master_port:*) info_upstream=$info_upstream:$value ;;
            master_link_status:*) info_link=$value ;;
            master_last_io_seconds_ago:*) info_silence=$value ;;
            master_replid:*) info_history=$value ;;
            master_replid2:*) info_former_history=$value ;;
            second_repl_offset:*) info_fork_offset=$value ;;
            "${info_role}_repl_offset":*) info_offset=$value ;;
            repl_backlog_size:*) info_backlog=$value ;;
            slave_priority:*) info_priority=$value ;;
            replica_announced:*) info_announced=$value ;;
            min_slaves_good_slaves:*) info_counts_replicas=yes ;;
            db[0-9]*) note_database "$value" ;;
            slave[0-9]*:ip=[0-9]*state=online*) note_replica "$value" ;; # nodes of a standby announce a name
        esac
    done < "$answer"
    return 0
}

# note_version MAJOR.MINOR.PATCH: 8.10.1 becomes 8010.
note_version() {
    local major="${1%%.*}" rest="${1#*.}"
    info_version=$((major * 1000 + ${rest%%.*}))
}

# note_last_run /tmp/complete-until-LAST_RUN/server.conf
note_last_run() {
    local folder="${1%/*}"
    info_last_run=${folder#/tmp/complete-until-}
}

# note_database keys=5,expires=2,…
note_database() {
    local keys="${1#keys=}" expiring="${1#*,expires=}"
    info_keys=$((info_keys + ${keys%%,*}))
    info_lasting_keys=$((info_lasting_keys + ${keys%%,*} - ${expiring%%,*}))
}

# note_replica ip=10.0.0.2,…,lag=0
note_replica() {
    local lag="${1##*,lag=}"
    if [ "${lag%%,*}" -le "$CUT_OFF_SECONDS" ]; then
        info_replicas=$((info_replicas + 1))
    fi
}

# A server forgets its replication id and offset at a restart. Then `own_history` and `own_position` stay as standby.sh has saved them.
read_self() {
    read_info self
    own_role=$info_role
    own_announced=$info_announced
    own_upstream=$info_upstream
    own_silence=$info_silence
    own_keys=$info_keys
    own_lasting_keys=$info_lasting_keys
    own_version=$info_version
    own_priority=$info_priority
    own_has_log=$info_has_log
    own_link=$info_link
    if [ -n "$info_is_busy" ]; then
        own_link=copying
    fi
    if [ "$own_link" = up ] || [ "$info_offset" -gt 1 ]; then
        own_history=$info_history
        own_position=$info_offset
    fi
}

# Sets `source_address` to the primary; of several, to the one with the most replicas. False when there is none, or a tie.
# `source_backers` counts that primary and its replicas, and `source_members` all nodes of the site.
find_primary() {
    local address backers
    source_address=''
    source_backers=0
    source_members=0
    for address in $SOURCE_NODES; do
        source_members=$((source_members + 1))
        read_info "$address"
        if [ "$info_role" != master ] || [ -n "$info_is_busy" ]; then
            continue
        fi
        backers=$((info_replicas + 1))
        if [ "$backers" -gt "$source_backers" ]; then
            source_address=$address
            source_backers=$backers
        elif [ "$backers" -eq "$source_backers" ]; then
            source_address=''
        fi
    done
    [ -n "$source_address" ]
}

# False if the other site has no single primary. `source_history` is then empty.
read_source() {
    source_history=''
    find_primary || return 1
    read_info "$source_address"
    source_previous_offset=${source_offset:-0}
    source_offset=$info_offset
    source_history=$info_history
    source_former_history=$info_former_history
    source_fork_offset=$info_fork_offset
    source_backlog=$info_backlog
    source_counts_replicas=$info_counts_replicas
    source_has_copied=$info_has_copied
    source_run=$info_run_id
    source_last_run=$info_last_run
    source_clock=$info_clock
    source_uptime=$info_uptime
    source_keys=$info_keys
    source_lasting_keys=$info_lasting_keys
}

# True if the primary has all that this node has, so that a link needs no other data in place of this node's.
source_continues_own_history() {
    if [ "$source_history" = "$own_history" ]; then
        return 0
    fi
    [ "$source_former_history" = "$own_history" ] && [ "$source_fork_offset" -gt "$own_position" ]
}

# On a saturated link, probes time out while the stream flows.
is_only_slow() {
    if [ "$own_link" != up ] || [ "$own_silence" -gt 1 ]; then
        return 1
    fi
    [ -e "$ANSWERS/$own_upstream" ] && [ ! -s "$ANSWERS/$own_upstream" ]
}

# After a cut, TCP may wait long before it sends again. A new link is faster, unless it would need a full copy.
is_stalled() {
    local behind_bytes=$((source_offset - own_position))
    [ "$own_silence" -gt "$STALLED_SECONDS" ] || return 1
    [ "$behind_bytes" -ne 0 ] && [ "$behind_bytes" -lt $((source_backlog / 2)) ]
}

has_newer_engine() {
    local address="$1"
    read_info "$address"
    [ "$info_version" -gt "$own_version" ]
}

# Keys with an expiry are left out: a replica keeps them until its primary deletes them.
source_has_much_less_data() {
    [ "$source_keys" -eq 0 ] || [ $((source_lasting_keys * 100)) -lt $((own_lasting_keys * MIN_KEYS_PERCENT)) ]
}

# Decisions

# is_fit_replica ADDRESS POSITION: true if this node, at that offset, may follow that replica of the other site.
is_fit_replica() {
    local address="$1" position="$2"
    read_info "$address"
    if [ "$info_link" != up ] || [ "$info_history" != "$source_history" ]; then
        return 1 # It does not follow the primary.
    elif [ "$info_silence" -gt "$CUT_OFF_SECONDS" ] && [ "$info_offset" -lt "$source_previous_offset" ]; then
        return 1 # It is cut off.
    elif source_continues_own_history && [ "$info_offset" -lt "$position" ]; then
        return 1 # It is behind this node, and would answer with a full copy.
    else
        return 0
    fi
}

# find_target POSITION: sets `step_target`, if possible to a replica, whose followers count for neither min-replicas-to-write nor WAIT.
# A primary that demands replicas is never the target. False if there is none.
find_target() {
    local position="$1" address
    step_target=''
    if [ -z "$source_counts_replicas" ]; then
        step_target=$source_address
    fi
    for address in $SOURCE_NODES; do
        is_fit_replica "$address" "$position" || continue
        step_target=$address
        if [ "$address" = "$own_upstream" ]; then
            break
        fi
    done
    [ -n "$step_target" ]
}

# weigh_last_start SYNCED_AT ASKED_AT: sets `step_evidence` to what the primary's last start says about the writes that this node had
# when it was last in sync. Only durations are compared, so the sites need no common clock.
#   gap                    Its files end before then.
#   clean, crash, restore  The run that had those writes ended in this way. The primary goes on from its files, or from a backup.
#   none                   It says nothing.
weigh_last_start() {
    local synced_at="$1" asked_at="$2"
    local unsynced_seconds=$((asked_at - synced_at))
    local ending="${source_last_run%%-*}" times="${source_last_run#*-}" # "ENDING-BEGIN-END", or only "END"
    local began_at="${times%-*}" ended_at="${times##*-}"
    if [ "$synced_at" -le 0 ]; then
        step_evidence=none # This node has never been in sync.
    elif [ "$source_uptime" -gt $((unsynced_seconds + PROBE_SECONDS)) ]; then
        step_evidence=none # This node has been in sync since that start.
    elif [ -n "$source_has_copied" ] && [ "$source_fork_offset" -gt "$own_position" ]; then
        step_evidence=none # The primary has since copied a peer, and was promoted at a later offset than this node has.
    elif [ $((source_clock - ended_at)) -gt $((unsynced_seconds + HEARTBEAT_SECONDS)) ]; then
        step_evidence=gap
    elif [ "$times" = "$source_last_run" ]; then
        step_evidence=none # The primary does not say when that run began.
    elif [ $((source_clock - began_at)) -lt "$unsynced_seconds" ]; then
        step_evidence=none # This node was last in sync before that run.
    else
        step_evidence=$ending
    fi
}

# judge_foreign_history JUDGED EVIDENCE: sets `step`. A failover and a restart both begin a new history.
judge_foreign_history() {
    local judged="$1" evidence="$2"
    if [ "$judged" = accepted ]; then
        step=keep
    elif [ "$judged" = older ]; then # A refusal lasts, because applications refill an empty primary.
        step=older
    elif [ "$evidence" = none ] && source_has_much_less_data; then # Keys are counted only where nothing better is known.
        step=older
    elif [ $((source_backers * 2)) -lt "$source_members" ]; then # It may have been replaced by a node that does not answer here.
        step='wait'
    elif [ "$evidence" = gap ]; then
        step=older
    else
        step=keep
    fi
}

is_following() {
    local address="$1"
    [ "$own_link" = up ] && [ "$own_upstream" = "$address" ]
}

# choose_step JUDGED POSITION SYNCED_AT ASKED_AT: POSITION is this node's offset from before the other site was asked, at ASKED_AT.
# standby.sh explains the others. It sets `step`:
#   stay          Leave the link as it is.
#   connect       Follow `step_target`.
#   keep          Keep this node's data aside, so that it may follow another history.
#   wait          Follow nobody for now.
#   newer, older  Refuse a newer engine, or older data.
choose_step() {
    local judged="$1" position="$2" synced_at="$3" asked_at="$4"
    step_target=''
    step_evidence=none
    if ! read_source; then
        if [ "$own_link" = down ]; then step='wait'; else step=stay; fi
    elif [ "$own_link" = copying ] || is_only_slow; then
        step=stay
    elif ! find_target "$position"; then
        step='wait'
    elif is_following "$step_target" && ! is_stalled; then
        step=stay
    elif has_newer_engine "$step_target"; then # A server empties itself before it finds that it cannot read the copy.
        step=newer
    elif source_continues_own_history; then
        step=connect
    elif [ "$own_keys" -eq 0 ] || [ "$judged" = "kept:$source_run" ]; then # This node has nothing to lose.
        step=connect
    else
        weigh_last_start "$synced_at" "$asked_at"
        judge_foreign_history "$judged" "$step_evidence"
    fi
}
