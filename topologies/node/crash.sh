# Promotes a replica at once when the server of a primary has died (docs/decisions/failover-on-crash.md).
# Other nodes need a timeout to tell a crash from a slow network. This script knows, and no server runs here until it is done.
#
# crash_cluster.sh and crash_sentinel.sh each define `possible_successors`, `find_voters` and `elect_successor`.
# A check that fails says why in `obstacle`.
LAST_CRASH=$DATA/last-crash
CRASH_LOOP_SECONDS=20
LINGER_SECONDS=0.5 # while the container has its address, clients are refused at once instead of running into their timeout

# A child that writes a snapshot outlives the server, and keeps the connections of clients and replicas open.
end_forked_children() {
    for process in /proc/[0-9]*; do
        [ "$process/cwd" -ef "$DATA" ] || continue
        read -r program 2>/dev/null < "$process/comm" || continue
        case $program in redis-server | valkey-server) kill -KILL "${process#/proc/}" 2>/dev/null ;; esac
    done
}

# replica_view ADDRESS: what the INFO on standard input says of that node; nothing if it is silent or follows another one.
# "synced ADDRESS OFFSET PRIORITY UPTIME LINK" if it may take over, else "unfit ADDRESS REASON" or "primary ADDRESS".
replica_view() {
    separators=$(printf ':\r') followed='' offset=-1 priority=0 uptime=0 link='' flaw=''
    while IFS=$separators read -r name value _; do
        case $name:$value in
            role:master) echo "primary $1" ;;
            master_host:*) followed=$value ;;
            master_link_status:*) link=$value ;;
            slave_repl_offset:*) offset=$value ;;
            slave_priority:*) priority=$value ;;
            uptime_in_seconds:*) uptime=$value ;;
            master_replid:"$last_history") ;;
            master_replid:* | loading:1 | master_sync_in_progress:1 | master_link_down_since_seconds:-1) flaw=$name:$value ;;
        esac
    done
    [ "$followed" = "$ADDRESS" ] || return 0
    [ "$priority" -gt 0 ] || flaw=priority:0
    [ "$offset" -ge "$last_offset" ] || flaw=offset:$offset
    if [ -z "$flaw" ]; then echo "synced $1 $offset $priority $uptime $link"; else echo "unfit $1 $flaw"; fi
}

replica_views() {
    for peer in $(possible_successors); do ask admin "$peer" "$PORT" INFO server persistence replication | replica_view "$peer" & done
    wait
}

# The most advanced replica. Among equals the preferred one, then the one that has run longest.
find_successor() {
    replicas=$(replica_views)
    case $replicas in *" up"*) sleep 0.05 && replicas=$(replica_views) ;; esac # one is still reading what the server sent last
    case $replicas in
        *primary*) obstacle="another node is primary already" && return 1 ;;
        *synced*) successor=$(printf '%s\n' "$replicas" | sort -k 1,1 -k 3,3nr -k 4,4n -k 5,5nr | { read -r _ best _ && echo "$best"; }) ;;
        *) obstacle="no replica is in sync up to offset $last_offset ($(printf %s "${replicas:-none answers}" | tr '\n' ' '))" && return 1 ;;
    esac
}

# briefly CHECK: a silent node must not hold up the failover, so slow answers are awaited only if the check fails without them.
briefly() {
    # shellcheck disable=SC2034 # `send` reads it
    for reply_seconds in 0.3 1; do
        "$1" && unset reply_seconds && return
    done
    return 1
}

# Records this crash, and is false in a crash loop. A command that kills every server would otherwise send the role round the shard.
is_first_crash() {
    read -r previous 2>/dev/null < "$LAST_CRASH" || previous=0
    now=$(date +%s)
    echo "$now" 1<> "$LAST_CRASH"
    since_last_crash=$((now - previous))
    obstacle="it crashed $since_last_crash s ago, too"
    [ "$since_last_crash" -ge "$CRASH_LOOP_SECONDS" ]
}

# Tries once for each crash: when the server has ended, or at the next start if the whole container was killed.
fail_over_after_crash() (
    . "$config/node.env" # the setting and the peers may have changed since the start
    [ "${FAILOVER_ON_CRASH:-}" = yes ] && [ ! -e "$DATA/fenced" ] && [ ! -e "$DATA/restored" ] || return 0
    # shellcheck disable=SC2034,SC2153 # crash_cluster.sh reads primary_seconds
    read -r last_history last_offset primary_seconds 2>/dev/null < "$LAST_OFFSET" && was_primary || return 0
    began_ms=$(now_ms)
    # shellcheck source=/dev/null
    . "$scripts/crash_$TOPOLOGY.sh"
    end_forked_children
    obstacle="its last offset is not known"
    if is_offset_current && is_first_crash && briefly find_successor && briefly find_voters && elect_successor; then
        say "the server crashed: $successor took over after $(($(now_ms) - began_ms)) ms"
        sleep "$LINGER_SECONDS"
    else
        say "the server crashed: no immediate failover, because $obstacle"
    fi
    forget_offset
)
