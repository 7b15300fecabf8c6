# The election after a crash in a cluster (crash.sh). CLUSTER FAILOVER FORCE needs the votes of most primaries.
# A replica that loses does not ask again for four node timeouts, so it is asked only when it can win.
# shellcheck disable=SC2034 # crash.sh reads `obstacle`
ELECTION_SECONDS=3 # the request expires after 5 s, and a server that starts refuses writes for 2 s
TURN_SECONDS=0.2   # a replica asks for votes within 0.1 s

own_cluster_line() { grep myself "$DATA/nodes.conf"; }

# A cluster moves replicas between shards. Addresses that the stack does not have may belong to strangers.
# A former primary that has just returned as a replica is listed as a primary without slots until its next ping.
replicas_in_cluster() (
    own_line=$(own_cluster_line)
    while read -r _ address flags followed _ _ _ _ slots; do
        peer=${address%%:*}
        case $flags,$followed,$slots," $PEERS " in
            *nofailover*) ;;
            *,"${own_line%% *}",,*" $peer "*) echo "$peer" ;;
            master*,-,,*" $peer "*) follows_me "$peer" < /dev/null && echo "$peer" & ;;
        esac
    done < "$DATA/nodes.conf"
    wait
)

# primary_vote ID ADDRESS: a primary votes only for a node that it knows as a replica of this one.
primary_vote() {
    case $(printf '%s\n' "CLUSTER REPLICAS $own_id" PING | ask admin "$2" "$PORT") in
        *" $successor:"*PONG) echo "$1 votes" ;;
        *PONG) echo "$1 unaware" ;;
        *) echo "$1 silent" ;;
    esac
}

# For each primary with slots in the CLUSTER NODES on standard input: its `primary_vote`, "ID failed" or "ID myself".
primary_votes() (
    while read -r id address flags _ _ _ _ _ slots; do
        [ -n "$slots" ] || continue
        if ! has_flag "$flags" master || has_flag "$flags" myself fail 'fail?' noaddr handshake; then
            echo "$id failed" && continue
        fi
        case $id," $PEERS " in
            "$own_id",*) echo "$id myself" ;;
            "$id",*" ${address%%:*} "*) primary_vote "$id" "${address%%:*}" & ;;
            *) echo "$id failed" ;;
        esac
    done
    wait
)

# See topologies/servers/elections.py. An election that the successor won was before this node became primary.
has_recent_election() {
    [ $((since_last_crash * 1000)) -gt $((2 * node_timeout_ms)) ] || return 0
    [ $(((primary_seconds - 1) * 1000)) -lt $((4 * node_timeout_ms)) ] || return 1
    case $(ask admin "$successor" "$PORT" CLUSTER INFO) in *auth-req_sent:*) ;; *cluster_state:*) return 1 ;; esac
}

has_majority() {
    local word lead=0
    voters=$(ask admin "$successor" "$PORT" CLUSTER NODES | primary_votes)
    case $voters in *myself*) ;; *) obstacle="the ordinary failover has begun" && return 1 ;; esac
    for word in $voters; do
        case $word in votes) lead=$((lead + 1)) ;; unaware | silent | failed | myself) lead=$((lead - 1)) ;; esac
    done
    obstacle="no majority of the primaries can vote for $successor"
    [ "$lead" -gt 0 ]
}

# Nodes ping each other at least every half node timeout, so a voter that is unaware of the successor soon learns of it.
can_win_election() {
    local own_line own_id node_timeout_ms
    own_line=$(own_cluster_line) node_timeout_ms=$(declared_value cluster-node-timeout)
    own_id=${own_line%% *}
    [ "$node_timeout_ms" -ge 1000 ] || node_timeout_ms=1000
    case $own_line in *\[*) obstacle="slots are being moved, which a replica may not know" && return 1 ;; esac
    has_recent_election && obstacle="the shard's last election is too recent" && return 1
    until has_majority; do
        case $voters in *unaware*) has_waited=yes ;; *) return 1 ;; esac
        [ $(($(now_ms) - crashed_ms)) -lt "$node_timeout_ms" ] && sleep 0.1 || return
    done
}

# Shards that ask in the same epoch split the votes. So primaries that crash together take turns, in the order of their ids.
await_turn() {
    local word
    case $voters in *silent*) has_waited=yes ;; *) return 0 ;; esac
    for word in $(printf '%s\n' "$voters" | sort); do
        case $word in silent | myself) sleep "$TURN_SECONDS" ;; esac
        [ "$word" != myself ] || break
    done
}

is_still_best() {
    local chosen="$successor"
    briefly find_successor && obstacle="its replicas changed meanwhile" && [ "$successor" = "$chosen" ]
}

# FORCE deposes whichever primary the replica follows, so that must still be this node.
elect_in_cluster() {
    local voters has_waited=''
    briefly can_win_election || return
    await_turn
    [ -z "$has_waited" ] || is_still_best || return
    obstacle="$successor was not elected"
    change "$successor" "$PORT" "is_synced $last_history $last_offset" 'CLUSTER FAILOVER FORCE' || return
    await "$ELECTION_SECONDS" is_primary "$successor"
}
