# Decides which node of the other site a standby node follows, from the INFO texts in ANSWERS. It changes nothing but variables.
# shellcheck disable=SC2034 # standby.sh reads them
CR=$(printf '\r')
MIN_KEYS_PERCENT=90
ACK_SECONDS=5      # a replica that has not reported to its primary for longer is cut off from it
STALLED_SECONDS=12 # a primary pings every 10 s

# read_info NAME: `role` is empty without an answer. `replicas` are the announced addresses of those in sync.
read_info() {
    role='' run_id='' id='' former_id='' fork_offset=0 offset=0 upstream='' state=down io_seconds=0 keys=0 version=0
    announced=1 backlog=0 priority=0 replicas=' ' counts_replicas='' is_busy=''
    while IFS=":$CR" read -r name value _; do
        case $name in
            role) role=$value ;;
            run_id) run_id=$value ;;
            redis_version | valkey_version) minor=${value#*.} && version=$((${value%%.*} * 1000 + ${minor%%.*})) ;;
            loading | master_sync_in_progress) [ "$value" = 0 ] || is_busy=yes ;;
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
            db[0-9]*) value=${value#keys=} && keys=$((keys + ${value%%,*})) ;;
            slave[0-9]*)
                lag=${value##*,lag=} value=${value#ip=}
                case $value in [0-9]*state=online*) [ "${lag%%,*}" -gt "$ACK_SECONDS" ] || replicas="$replicas${value%%,*} " ;; esac
                ;;
        esac
    done < "$ANSWERS/$1"
    return 0
}

# A server forgets its replication id and offset at a restart. Then `history` and `position` stay as they were recorded.
read_self() {
    read_info self
    link=$state followed=$upstream silence=$io_seconds own_keys=$keys own_version=$version own_priority=$priority
    [ -z "$is_busy" ] || link=copying
    if [ "$link" = up ] || [ "$offset" -gt 1 ]; then history=$id position=$offset; fi
}

# Sets `primary`: of several, the one with the most replicas. False when there is none, or a tie.
find_primary() {
    primary='' backers=0 members=0
    for entry in $SOURCE_NODES; do
        members=$((members + 1))
        read_info "${entry#*=}"
        [ "$role,$is_busy" = master, ] || continue
        # shellcheck disable=SC2086 # counts the words
        set -- itself $replicas
        [ $# -ne "$backers" ] || primary=''
        [ $# -le "$backers" ] || primary=${entry#*=} backers=$#
    done
    [ -n "$primary" ]
}

# Sets `target`. A replica's replicas count for neither min-replicas-to-write nor WAIT, so the primary is the last resort, and
# only if it demands no replicas. A replica that is behind this node would answer with a full copy.
find_target() {
    in_sync=$replicas target=$primary
    [ -z "$counts_replicas" ] || target=''
    for entry in $SOURCE_NODES; do
        case $in_sync in *" ${entry%=*} "*) read_info "${entry#*=}" ;; *) continue ;; esac
        [ "$state,$id" = "up,$source_history" ] || continue
        [ -z "$continues" ] || [ "$offset" -ge "$position_before" ] || continue
        target=${entry#*=}
        [ "$target" != "$followed" ] || break
    done
    [ -n "$target" ]
}

# On a saturated link, probes time out while the stream flows.
is_only_slow() { [ "$link" = up ] && [ "$silence" -le 1 ] && [ -e "$ANSWERS/$followed" ] && [ ! -s "$ANSWERS/$followed" ]; }

# After a cut, TCP may wait long before it sends again. A new link is faster, unless it would need a full copy.
is_stalled() { [ "$silence" -gt "$STALLED_SECONDS" ] && [ "$position" -ne "$source_offset" ] && [ $((source_offset - position)) -lt $((source_backlog / 2)) ]; }

# Sets `decision`: `stay`; `connect` to `target`; `keep` the data aside first; or follow nobody, to `wait`, or because the
# other site has a `newer` engine or much `smaller` data. `judged` is the verdict on a foreign history: `smaller`, `accepted` or `kept:RUN_ID`.
# The replication id would not do there: it changes when a primary gets its first replica.
decide() {
    source_history='' continues='' decision=stay
    if ! find_primary; then
        [ "$link" != down ] || decision='wait'
        return
    fi
    read_info "$primary"
    source_history=$id source_run=$run_id source_offset=$offset source_keys=$keys source_backlog=$backlog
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

# Every restart of a primary begins a new history, so that alone is no reason to stop. A refusal lasts: applications refill an
# empty primary.
judge_foreign_history() {
    if [ "$judged" = accepted ]; then
        decision=keep
    elif [ "$judged" = smaller ] || [ $((source_keys * 100)) -lt $((own_keys * MIN_KEYS_PERCENT)) ]; then
        decision=smaller
    elif [ $((backers * 2)) -lt "$members" ]; then
        decision='wait' # it may have been replaced by a node that does not answer here
    else
        decision=keep
    fi
}
