# Decides which node of the other site a standby node follows, from the INFO texts in ANSWERS. It changes nothing but variables.
# shellcheck disable=SC2034 # standby.sh reads them
CR=$(printf '\r')
MIN_KEYS_PERCENT=90
HEARTBEAT_SECONDS=3 # the precision of a heartbeat (standby_source.sh): its period, and three clocks in whole seconds
CUT_OFF_SECONDS=5 # of silence between a primary and its replica
STALLED_SECONDS=12 # a primary pings every 10 s

# read_info NAME: sets the variables of its first lines. `role` is empty without an answer. `replicas` counts those in sync, without
# the nodes of a standby. `lasting` counts the keys that have no expiry. `last_run` is from standby_source.sh.
read_info() {
    local name value minor lag
    role='' run_id='' id='' former_id='' fork_offset=0 offset=0 upstream='' state=down io_seconds=0 keys=0 lasting=0 version=0
    announced=1 backlog=0 priority=0 replicas=0 counts_replicas='' is_busy='' has_log='' has_copied='' clock=0 uptime=0 last_run=0
    while IFS=":$CR" read -r name value _; do
        case $name in
            role) role=$value ;;
            run_id) run_id=$value ;;
            redis_version | valkey_version) minor=${value#*.} && version=$((${value%%.*} * 1000 + ${minor%%.*})) ;;
            loading | master_sync_in_progress) [ "$value" = 0 ] || is_busy=yes ;;
            server_time_usec) clock=${value%??????} ;;
            uptime_in_seconds) uptime=$value ;;
            config_file) case $value in /tmp/complete-until-*) value=${value%/*} && last_run=${value#/tmp/complete-until-} ;; esac ;;
            aof_enabled) [ "$value" = 0 ] || has_log=yes ;;
            total_net_repl_input_bytes) [ "$value" = 0 ] || has_copied=yes ;;
            master_host) upstream=$value ;;
            master_port) upstream=$upstream:$value ;;
            master_link_status) state=$value ;;
            master_last_io_seconds_ago) io_seconds=$value ;;
            master_replid) id=$value ;;
            master_replid2) former_id=$value ;;
            second_repl_offset) fork_offset=$value ;;
            "${role}_repl_offset") offset=$value ;;
            repl_backlog_size) backlog=$value ;;
            slave_priority) priority=$value ;;
            replica_announced) announced=$value ;;
            min_slaves_good_slaves) counts_replicas=yes ;;
            db[0-9]*) # keys=5,expires=2,…
                value=${value#keys=} && keys=$((keys + ${value%%,*})) lasting=$((lasting + ${value%%,*}))
                value=${value#*,expires=} && lasting=$((lasting - ${value%%,*}))
                ;;
            slave[0-9]*)
                lag=${value##*,lag=} value=${value#ip=}
                case $value in [0-9]*state=online*) [ "${lag%%,*}" -gt "$CUT_OFF_SECONDS" ] || replicas=$((replicas + 1)) ;; esac
                ;;
        esac
    done < "$ANSWERS/$1"
    return 0
}

# A server forgets its replication id and offset at a restart. Then `history` and `position` stay as they were recorded.
read_self() {
    read_info self
    link=$state followed=$upstream silence=$io_seconds own_keys=$keys own_lasting=$lasting
    own_version=$version own_priority=$priority own_log=$has_log
    [ -z "$is_busy" ] || link=copying
    if [ "$link" = up ] || [ "$offset" -gt 1 ]; then history=$id position=$offset; fi
}

# Sets `primary`: of several, the one with the most replicas. False when there is none, or a tie.
find_primary() {
    local address
    primary='' backers=0 members=0
    for address in $SOURCE_NODES; do
        members=$((members + 1))
        read_info "$address"
        [ "$role,$is_busy" = master, ] || continue
        [ $((replicas + 1)) -ne "$backers" ] || primary=''
        [ "$replicas" -lt "$backers" ] || primary=$address backers=$((replicas + 1))
    done
    [ -n "$primary" ]
}

# Sets `target`, if possible to a replica: its followers count for neither min-replicas-to-write nor WAIT. A primary that demands
# replicas is never the target. Nor is a replica that is behind this node, because it would answer with a full copy.
find_target() {
    local address
    target=$primary
    [ -z "$counts_replicas" ] || target=''
    for address in $SOURCE_NODES; do
        read_info "$address"
        [ "$state,$id" = "up,$source_history" ] || continue
        [ "$io_seconds" -le "$CUT_OFF_SECONDS" ] || [ "$offset" -ge "$previous_offset" ] || continue
        [ -z "$continues" ] || [ "$offset" -ge "$position_before" ] || continue
        target=$address
        [ "$target" != "$followed" ] || break
    done
    [ -n "$target" ]
}

# On a saturated link, probes time out while the stream flows.
is_only_slow() { [ "$link" = up ] && [ "$silence" -le 1 ] && [ -e "$ANSWERS/$followed" ] && [ ! -s "$ANSWERS/$followed" ]; }

# After a cut, TCP may wait long before it sends again. A new link is faster, unless it would need a full copy.
is_stalled() { [ "$silence" -gt "$STALLED_SECONDS" ] && [ "$position" -ne "$source_offset" ] && [ $((source_offset - position)) -lt $((source_backlog / 2)) ]; }

# Sets `decision`: `stay`; `connect` to `target`; `keep` the data aside first; `wait`; or refuse a `newer` engine or `older` data.
# `judged` remembers the verdict on another history: `older`, `accepted` or `kept:RUN_ID`.
decide() {
    local primary backers members source_backlog previous_offset="${source_offset:-0}"
    source_history='' continues='' decision=stay
    if ! find_primary; then
        [ "$link" != down ] || decision='wait'
        return
    fi
    read_info "$primary"
    source_history=$id source_run=$run_id source_offset=$offset source_backlog=$backlog
    if [ "$link" = copying ] || is_only_slow; then return; fi
    if [ "$id" = "$history" ] || { [ "$former_id" = "$history" ] && [ "$fork_offset" -gt "$position" ]; }; then continues=yes; fi
    if ! find_target; then
        decision='wait'
    elif [ "$link,$followed" = "up,$target" ] && ! is_stalled; then
        decision=stay
    elif read_info "$target" && [ "$version" -gt "$own_version" ]; then
        decision=newer # a server empties itself before it finds that it cannot read the copy
    elif [ -n "$continues" ] || [ "$own_keys" -eq 0 ] || [ "$judged" = "kept:$source_run" ]; then
        decision=connect
    else
        judge_foreign_history
    fi
}

# Sets `evidence`: what the primary's last start says about the writes that this node had when it was last in sync.
# `gap`: its files end before then. `clean`, `crash` or `restore`: the run that had those writes ended in this way, and the
# primary goes on from its files, or from a backup that a person has put in their place. `none`: it says nothing, because this
# node has been in sync since that start, or never, or before the run that it describes; or the primary has since copied a peer,
# and was promoted at a later offset than this node has.
# Only durations are compared, so the sites need no common clock.
weigh_last_start() {
    local unsynced=$((asked_at - synced_at)) times="${last_run#*-}"
    evidence=none
    [ "$synced_at" -gt 0 ] && [ "$uptime" -le $((unsynced + PROBE_SECONDS)) ] || return 0
    [ -z "$has_copied" ] || [ "$fork_offset" -le "$position" ] || return 0
    if [ $((clock - ${last_run##*-})) -gt $((unsynced + HEARTBEAT_SECONDS)) ]; then
        evidence=gap
    elif [ "$times" != "$last_run" ] && [ $((clock - ${times%-*})) -ge "$unsynced" ]; then
        evidence=${last_run%%-*}
    fi
}

# Keys with an expiry are left out: a replica keeps them until its primary deletes them.
has_much_less_data() { [ "$keys" -eq 0 ] || [ $((lasting * 100)) -lt $((own_lasting * MIN_KEYS_PERCENT)) ]; }

# A failover and a restart both begin a new history. Keys are counted only where nothing better is known.
# A refusal lasts, because applications refill an empty primary.
judge_foreign_history() {
    read_info "$primary"
    weigh_last_start
    if [ "$judged" = accepted ]; then
        decision=keep
    elif [ "$judged" = older ] || { [ "$evidence" = none ] && has_much_less_data; }; then
        decision=older
    elif [ $((backers * 2)) -lt "$members" ]; then
        decision='wait' # it may have been replaced by a node that does not answer here
    elif [ "$evidence" = gap ]; then
        decision=older
    else
        decision=keep
    fi
}
