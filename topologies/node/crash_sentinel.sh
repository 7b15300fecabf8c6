# The election after a crash under Sentinel (crash.sh). This script leads the failover, with the messages that a sentinel would send:
# it wins a majority for a new epoch, promotes the replica, and announces the result.
# SENTINEL FAILOVER would take no vote, choose by offsets from before the crash, and need a second to notice the promotion.
MANDATE_MS=2000 # a sentinel that has voted starts no failover for two failover timeouts, which is at least this long

possible_successors() { echo "$PEERS"; }

# A sentinel votes once in each epoch, and only about the node that it takes for the primary. It replies with its latest vote.
vote_request() { echo "SENTINEL is-master-down-by-addr $ADDRESS $LINK_PORT $1 $last_history"; }

# voter_view SENTINEL: reads its replies to the questions of `voter_views`; nothing if it is silent or cannot reach the successor.
# "ready SENTINEL EPOCH PEER", where PEER is another sentinel as "ip,port,id"; or "busy" if the failover must be left to the sentinels.
voter_view() {
    { read -r _ && read -r _ && read -r epoch; } || return 0
    name='' ip='' port='' id='' peer='' is_calm='' sees_successor=''
    while read -r value; do
        case $name:$value in
            ip:*) ip=$value ;;
            port:*) port=$value ;;
            runid:*) id=$value ;;
            config-epoch:*) [ "$value" -le "$epoch" ] || epoch=$value ;;
            flags:master | flags:master,disconnected) [ "$ip:$port" != "$ADDRESS:$LINK_PORT" ] || is_calm=yes ;;
            flags:slave | flags:slave,disconnected) [ "$ip:$port" != "$successor:$LINK_PORT" ] || sees_successor=yes ;;
            flags:sentinel) peer=$ip,$port,$id ;;
        esac
        name=$value
    done
    [ -n "$ip" ] && [ "$name" = PONG ] || return 0 # a timeout can cut the replies short
    if [ -z "$is_calm" ] || [ -z "$peer" ]; then
        echo busy
    elif [ -n "$sees_successor" ]; then
        echo "ready $1 $epoch $peer"
    fi
}

# Epoch 0 gets no vote. The epoch is read first: a failover that begins later has the same one as ours, and only one of them wins.
voter_views() {
    for sentinel in $SENTINELS; do
        { vote_request 0; printf 'SENTINEL %s %s\n' MASTER "$SERVICE" REPLICAS "$SERVICE" SENTINELS "$SERVICE"; echo PING; } |
            ask admin "$sentinel" "$SENTINEL_PORT" | voter_view "$sentinel" &
    done
    wait
}

# are_enough LINES: one line for each of a majority of the sentinels, and of the quorum.
are_enough() {
    count=$(how_many "$1")
    # shellcheck disable=SC2086 # counts the words
    set -- $SENTINELS
    [ $((count * 2)) -gt $# ] && [ "$count" -ge "$QUORUM" ]
}

find_voters() {
    voters=$(voter_views)
    obstacle="too few sentinels answer and reach $successor"
    are_enough "$voters"
}

# each_voter FUNCTION: calls it with SENTINEL and PEER, for all at the same time.
each_voter() {
    printf '%s\n' "$voters" | {
        while read -r _ sentinel _ peer; do "$1" "$sentinel" "$peer" & done
        wait
    }
}

request_vote() {
    # shellcheck disable=SC2034 # `send` reads it
    reply_seconds=1
    # shellcheck disable=SC2046 # one argument for each word
    set -- $(ask admin "$1" "$SENTINEL_PORT" $(vote_request "$epoch"))
    [ "${2:-},${3:-}" != "$last_history,$epoch" ] || echo granted
}

# A sentinel registers an unknown sender as one more sentinel, so the message names one that it knows.
announce() {
    hello=$2,$epoch,$SERVICE,$successor,$LINK_PORT,$epoch
    [ "$(ask admin "$1" "$SENTINEL_PORT" PUBLISH __sentinel__:hello "$hello")" != 1 ] || echo heard
}

# reconfigure NODE PRIMARY: the transaction of a sentinel. Clients are disconnected, so that they ask for the roles again.
# shellcheck disable=SC2153 # PORT comes from node.env
reconfigure() {
    printf '%s\n' MULTI "REPLICAOF $2" 'CONFIG REWRITE' 'CLIENT KILL TYPE normal' 'CLIENT KILL TYPE pubsub' EXEC 'INFO replication' |
        ask admin "$1" "$PORT"
}

lead_failover() {
    case $voters in *busy*) return 1 ;; esac
    epoch=$(printf '%s\n' "$voters" | sort -k 3,3nr | { read -r _ _ highest _ && echo $((highest + 1)); })
    latest_ms=$(($(now_ms) + MANDATE_MS))
    are_enough "$(each_voter request_vote)" && [ "$(now_ms)" -lt "$latest_ms" ] || return
    case $(reconfigure "$successor" 'NO ONE') in *role:master*"master_replid2:$last_history"*) ;; *) return 1 ;; esac
    [ -n "$(each_voter announce)" ] || return # one is enough: it tells the others
    printf '%s\n' "$replicas" | {
        while read -r _ replica _; do
            [ "$replica" = "$successor" ] || reconfigure "$replica" "$successor $LINK_PORT" >/dev/null &
        done
        wait
    }
}

# Sentinels count a server that loads its data as alive, so this node stays away until they name another one.
elect_successor() {
    lead_failover || say "leaving the failover to the sentinels"
    # shellcheck disable=SC2034 # `expired` and crash.sh read them
    deadline=$(($(seconds) + FAILOVER_BOUND_SECONDS)) obstacle="the sentinels named no other primary"
    until successor=$(majority_of_sentinels) && [ -n "$successor" ]; do
        expired && return 1
        sleep 0.1
    done
}
