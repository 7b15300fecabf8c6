# Promotes a replica at once when the server of a primary has died (docs/decisions/failover-on-crash.md).
# Other nodes need a timeout to tell a crash from a slow network. This script knows, and no server runs here until it is done.
# Begin to read at `fail_over_after_crash`. A supervisor of an earlier release runs its own copy of that function, which calls the
# current ones (earlier_release.sh). So they keep their names and arguments, and share the state of the election in these variables:
#   last_history, last_offset, primary_seconds  the last sample of the server (last_offset.sh)
#   crashed_ms                                  when the election began
#   since_last_crash                            seconds, from `is_first_crash`
#   successor, replicas                         from `find_successor`
#   voters                                      the views of the sentinels, or of the other primaries
#   obstacle                                    why the last check has failed
LAST_CRASH=$DATA/last-crash
CRASH_LOOP_SECONDS=20
LINGER_SECONDS=0.5 # while the container has its address, clients are refused at once instead of running into their timeout

# A child that writes a snapshot outlives the server, and keeps the connections of clients and replicas open.
end_forked_children() {
    local child
    for child in $(server_processes); do kill -KILL "$child" 2>/dev/null; done
}

# Prints the container's memory limit if the kernel has killed one of its processes for it. False if it has not.
exceeded_memory_limit() {
    local cgroup=/sys/fs/cgroup
    grep -qs '^oom_kill [1-9]' "$cgroup/memory.events" "$cgroup/memory/memory.oom_control" || return 1
    cat "$cgroup/memory.max" "$cgroup/memory/memory.limit_in_bytes" 2>/dev/null
    return 0
}

# record_crash STATUS: adds "TIME SIGNAL LIMIT" for topologies/health/observing/crashes.py. LIMIT is the container's memory limit if the
# kernel has killed the server, and else 0. Any other SIGKILL comes from a person or a drill.
record_crash() {
    local signal=$(($1 - 128)) limit=0
    [ "$signal" -gt 0 ] || return 0
    if [ "$signal" -eq 9 ]; then
        limit=$(exceeded_memory_limit) || return 0
        say "the kernel has killed the server, because it was out of memory"
    fi
    {
        tail -n 99 "$DATA/crashes" 2>/dev/null
        echo "$(date +%s) $signal $limit"
    } > "$DATA/crashes.new" || return 1
    mv "$DATA/crashes.new" "$DATA/crashes"
}

possible_successors() { if [ "$TOPOLOGY" = cluster ]; then replicas_in_cluster; else echo "$PEERS"; fi; }

# replica_views HISTORY OFFSET: asks all at once.
replica_views() (
    local history="$1" offset="$2" peer
    for peer in $(possible_successors); do
        replica_view "$history" "$offset" "$peer" &
    done
    wait
)

# Sets `successor` to the most advanced replica. Among equals it is the preferred one, then the one that has run longest.
# `replicas` are all that follow this node.
find_successor() {
    local views
    views=$(replica_views "$last_history" "$last_offset")
    case $views in
        *" up"*) # One is still reading what the server sent last.
            sleep 0.05
            views=$(replica_views "$last_history" "$last_offset")
            ;;
    esac
    case $views in
        *primary*)
            obstacle="another node is primary already"
            return 1
            ;;
        *synced*) ;;
        *)
            obstacle="no replica is in sync up to offset $last_offset ($(printf %s "${views:-none answers}" | tr '\n' ' '))"
            return 1
            ;;
    esac
    replicas=$(printf '%s\n' "$views" | sort -k 1,1 -k 3,3nr -k 4,4n -k 5,5nr | while read -r _ peer _; do printf '%s ' "$peer"; done)
    successor=${replicas%% *}
}

# briefly CHECK…: a silent node must not hold up the failover, so slow answers are awaited only if the check fails without them.
briefly() {
    local reply_seconds
    # shellcheck disable=SC2034 # `send` reads it
    for reply_seconds in 0.3 1; do
        if "$@"; then
            return 0
        fi
    done
    return 1
}

# Records this crash, and is false in a crash loop. A command that kills every server would otherwise send the role round the shard.
is_first_crash() {
    local previous now
    read -r previous 2>/dev/null < "$LAST_CRASH" || previous=0
    now=$(date +%s)
    obstacle="it cannot write $LAST_CRASH"
    echo "$now" 1<> "$LAST_CRASH" || return
    since_last_crash=$((now - previous))
    obstacle="it crashed $since_last_crash s ago, too"
    [ "$since_last_crash" -ge "$CRASH_LOOP_SECONDS" ]
}

sentinels_name_another() { successor=$(majority_of_sentinels) && [ -n "$successor" ]; }

# Sets `voters` to the views of all sentinels.
find_sentinels() {
    voters=$(voter_views "$successor")
    obstacle="too few sentinels answer and reach $successor"
    can_fail_over "$voters"
}

# Sentinels count a server that loads its data as alive, so this node stays away until they name another one.
elect_under_sentinel() {
    briefly find_sentinels || return
    # shellcheck disable=SC2086 # one argument for each address
    lead_failover "$successor" "$last_history" "$last_offset" "$voters" $replicas
    obstacle="the sentinels named no other primary"
    await "$FAILOVER_BOUND_SECONDS" sentinels_name_another
}

elect_successor() { if [ "$TOPOLOGY" = cluster ]; then elect_in_cluster; else elect_under_sentinel; fi; }

replace_crashed_primary() {
    obstacle="its last offset is not known"
    is_offset_current || return 1
    is_first_crash || return 1
    briefly find_successor || return 1
    elect_successor
}

# This failover is as quick as a switchover. So monitoring is told with a command that INFO counts (topologies/monitoring/alerts.py).
announce_crash() { reply_seconds=1 ask admin "$successor" "$PORT" CONFIG HELP >/dev/null; }

# Tries once for each crash: when the server has ended, or at the next start if the whole container was killed.
# It is a subshell, so its variables and those of the elections end with it.
fail_over_after_crash() (
    . "$config/node.env" # the setting and the peers may have changed since the start
    if [ "${FAILOVER_ON_CRASH:-}" != yes ] || is_being_restored; then
        return 0
    fi
    # shellcheck disable=SC2034 # the elections read them
    read -r last_history last_offset primary_seconds 2>/dev/null < "$LAST_OFFSET" || return 0
    was_primary || return 0
    crashed_ms=$(now_ms)
    end_forked_children
    if replace_crashed_primary; then
        say "the server crashed: $successor took over after $(($(now_ms) - crashed_ms)) ms"
        announce_crash
        sleep "$LINGER_SECONDS"
    else
        say "the server crashed: no immediate failover, because $obstacle"
    fi
    forget_offset
)
