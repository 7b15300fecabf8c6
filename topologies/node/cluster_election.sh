# The election after a crash in a cluster (crash.sh). CLUSTER FAILOVER FORCE needs the votes of most primaries.
# A replica that loses does not ask again for four node timeouts, so it is asked only when it can win.
# Begin to read at `elect_in_cluster`, which alone reads the variables of crash.sh. A check that fails sets `obstacle`.
# shellcheck disable=SC2034 # crash.sh reads `obstacle`
ELECTION_SECONDS=3 # the request expires after 5 s, and a server that starts refuses writes for 2 s
TURN_SECONDS=0.2   # a replica asks for votes within 0.1 s

own_cluster_line() { grep myself "$DATA/nodes.conf"; }

# A cluster moves replicas between shards. Addresses that the stack does not have may belong to strangers.
# A former primary that has just returned as a replica is listed as a primary without slots until its next ping.
replicas_in_cluster() (
    local own_line address flags followed_id slots peer
    own_line=$(own_cluster_line)
    while read -r _ address flags followed_id _ _ _ _ slots; do
        peer=${address%%:*}
        if [ -n "$slots" ] || ! is_among "$peer" "$PEERS"; then
            continue
        fi
        case $flags,$followed_id in
            *nofailover*) ;;
            *,"${own_line%% *}") echo "$peer" ;;
            master*,-) follows_me "$peer" < /dev/null && echo "$peer" & ;;
        esac
    done < "$DATA/nodes.conf"
    wait
)

# primary_vote OWN_ID SUCCESSOR VOTER_ID VOTER: a primary votes only for a node that it knows as a replica of this one.
primary_vote() {
    local own_id="$1" successor="$2" voter_id="$3" voter="$4"
    case $(printf '%s\n' "CLUSTER REPLICAS $own_id" PING | ask admin "$voter" "$PORT") in
        *" $successor:"*PONG) echo "$voter_id votes" ;;
        *PONG) echo "$voter_id unaware" ;;
        *) echo "$voter_id silent" ;;
    esac
}

# primary_votes OWN_ID SUCCESSOR: for each primary with slots in the CLUSTER NODES on standard input, prints its `primary_vote`,
# "ID failed" or "ID myself".
primary_votes() (
    local own_id="$1" successor="$2" id address flags slots
    while read -r id address flags _ _ _ _ _ slots; do
        [ -n "$slots" ] || continue
        if ! has_flag "$flags" master || has_flag "$flags" myself fail 'fail?' noaddr handshake; then
            echo "$id failed"
        elif [ "$id" = "$own_id" ]; then
            echo "$id myself"
        elif is_among "${address%%:*}" "$PEERS"; then
            primary_vote "$own_id" "$successor" "$id" "${address%%:*}" &
        else
            echo "$id failed"
        fi
    done
    wait
)

# has_recent_election SUCCESSOR NODE_TIMEOUT_MS SINCE_LAST_CRASH PRIMARY_SECONDS: see topologies/servers/elections.py.
has_recent_election() {
    local successor="$1" node_timeout_ms="$2" since_last_crash="$3" primary_seconds="$4"
    if [ $((since_last_crash * 1000)) -le $((2 * node_timeout_ms)) ]; then # The last crash may have caused one.
        return 0
    fi
    if [ $(((primary_seconds - 1) * 1000)) -ge $((4 * node_timeout_ms)) ]; then # Any election was before this node became primary.
        return 1
    fi
    case $(ask admin "$successor" "$PORT" CLUSTER INFO) in
        *auth-req_sent:*) return 0 ;;
        *cluster_state:*) return 1 ;;
        *) return 0 ;; # It does not answer.
    esac
}

# has_majority OWN_ID SUCCESSOR: sets `voters`.
has_majority() {
    local own_id="$1" successor="$2" word lead=0
    voters=$(ask admin "$successor" "$PORT" CLUSTER NODES | primary_votes "$own_id" "$successor")
    case $voters in
        *myself*) ;;
        *)
            obstacle="the ordinary failover has begun"
            return 1
            ;;
    esac
    for word in $voters; do
        case $word in
            votes) lead=$((lead + 1)) ;;
            unaware | silent | failed | myself) lead=$((lead - 1)) ;;
        esac
    done
    obstacle="no majority of the primaries can vote for $successor"
    [ "$lead" -gt 0 ]
}

# can_win_election SUCCESSOR CRASHED_MS SINCE_LAST_CRASH PRIMARY_SECONDS: sets `voters`, and `has_waited` if it had to ask again.
# Nodes ping each other at least every half node timeout, so a voter that is unaware of the successor soon learns of it.
can_win_election() {
    local successor="$1" crashed_ms="$2" since_last_crash="$3" primary_seconds="$4" own_line node_timeout_ms
    own_line=$(own_cluster_line)
    node_timeout_ms=$(declared_value cluster-node-timeout)
    [ "$node_timeout_ms" -ge 1000 ] || node_timeout_ms=1000
    case $own_line in
        *\[*)
            obstacle="slots are being moved, which a replica may not know"
            return 1
            ;;
    esac
    if has_recent_election "$successor" "$node_timeout_ms" "$since_last_crash" "$primary_seconds"; then
        obstacle="the shard's last election is too recent"
        return 1
    fi
    until has_majority "${own_line%% *}" "$successor"; do
        case $voters in
            *unaware*) has_waited=yes ;;
            *) return 1 ;;
        esac
        [ $(($(now_ms) - crashed_ms)) -lt "$node_timeout_ms" ] || return 1
        sleep 0.1
    done
}

# await_turn VOTERS: sets `has_waited` if another primary is silent. Shards that ask in the same epoch split the votes, so primaries
# that crash together take turns, in the order of their ids.
await_turn() {
    local voters="$1" word
    case $voters in
        *silent*) has_waited=yes ;;
        *) return 0 ;;
    esac
    for word in $(printf '%s\n' "$voters" | sort); do
        case $word in silent | myself) sleep "$TURN_SECONDS" ;; esac
        [ "$word" != myself ] || break
    done
}

is_still_best() {
    local chosen="$1"
    briefly find_successor || return 1
    obstacle="its replicas changed meanwhile"
    [ "$successor" = "$chosen" ]
}

# FORCE deposes whichever primary the replica follows, so that must still be this node.
elect_in_cluster() {
    local voters has_waited=''
    briefly can_win_election "$successor" "$crashed_ms" "$since_last_crash" "$primary_seconds" || return
    await_turn "$voters"
    if [ -n "$has_waited" ]; then
        is_still_best "$successor" || return 1
    fi
    obstacle="$successor was not elected"
    change "$successor" "$PORT" "is_synced $last_history $last_offset" 'CLUSTER FAILOVER FORCE' || return
    await "$ELECTION_SECONDS" is_primary "$successor"
}
