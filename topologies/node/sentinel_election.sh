# A primary under Sentinel leads the failover to `successor` itself, after its crash (crash.sh) or in a handover (handover.sh).
# It uses the messages of a sentinel: it wins a majority for a new epoch, promotes the replica, and announces the result.
# SENTINEL FAILOVER would take no vote, choose by old offsets, and need a second to notice the promotion.
#
# A sentinel that has voted for another one starts no failover for two failover timeouts. So each is asked to vote for itself: nobody
# else can win that epoch, and if this script dies or is ignored, the ordinary failover comes at its ordinary time.
# Begin to read at `lead_failover`.
SENTINEL_ELECTION_MS=300 # the least that sentinels need between their first suspicion and a promotion

# Facts

# voter_view SUCCESSOR SENTINEL EPOCH CANDIDATE: asks for its vote, and then for its state. Epoch 0 gets no vote.
# Prints nothing if it is silent, and else "STATE SENTINEL HIGHEST_EPOCH CALM_MS ID PEER VOTE":
#   STATE    see `voter_state`
#   CALM_MS  for how long it will promote nobody
#   PEER     "ip,port,id" of another sentinel that it knows
#   VOTE     "candidate,epoch"
voter_view() {
    local successor="$1" sentinel="$2" epoch="$3" candidate="$4"
    printf '%s\n' \
        "SENTINEL is-master-down-by-addr $ADDRESS $LINK_PORT $epoch $candidate" \
        'SENTINEL MYID' \
        "SENTINEL MASTER $SERVICE" \
        "SENTINEL REPLICAS $SERVICE" \
        "SENTINEL SENTINELS $SERVICE" \
        PING |
        ask admin "$sentinel" "$SENTINEL_PORT" | read_voter_view "$successor" "$sentinel"
}

# Reads the replies for `voter_view`. After the vote and the id, they describe one node after the other, with a line for each name and value.
read_voter_view() {
    local successor="$1" sentinel="$2" leader highest_epoch own_id vote state
    local name='' value ip='' port='' id='' silent_ms='' calm_ms='' primaries='' replicas='' peer=''
    { read -r _ && read -r leader && read -r highest_epoch && read -r own_id; } || return 0
    vote=$leader,$highest_epoch
    while read -r value; do
        case $name in
            ip) ip=$value ;;
            port) port=$value ;;
            runid) id=$value ;;
            last-ok-ping-reply) silent_ms=$value ;;
            config-epoch)
                if [ "$value" -gt "$highest_epoch" ]; then
                    highest_epoch=$value
                fi
                ;;
            down-after-milliseconds)
                if [ -z "$calm_ms" ]; then # the first node is the primary
                    calm_ms=$((value - silent_ms + SENTINEL_ELECTION_MS))
                fi
                ;;
            flags)
                if has_flag "$value" s_down o_down failover_in_progress; then
                    : # only nodes that work count
                elif has_flag "$value" sentinel; then
                    peer=$ip,$port,$id
                elif has_flag "$value" master; then
                    primaries="$primaries $ip:$port"
                else
                    replicas="$replicas $ip:$port"
                fi
                ;;
        esac
        name=$value
    done
    if [ -z "$ip" ] || [ "$name" != PONG ]; then # a timeout can cut the replies short
        return 0
    fi
    state=$(voter_state "$successor" "$primaries" "$replicas" "$peer")
    echo "$state $sentinel $highest_epoch $calm_ms $own_id $peer $vote"
}

# voter_views SUCCESSOR: prints the views of all sentinels, without asking for a vote. The functions below call them VOTERS.
voter_views() {
    local successor="$1" sentinel
    for sentinel in $SENTINELS; do
        voter_view "$successor" "$sentinel" 0 nobody &
    done
    wait
}

# Decisions

# voter_state SUCCESSOR PRIMARIES REPLICAS PEER: the state of a sentinel, by the working nodes that it knows.
voter_state() {
    local successor="$1" primaries="$2" replicas="$3" peer="$4"
    if ! is_among "$ADDRESS:$LINK_PORT" "$primaries"; then
        echo busy # It suspects this node, runs a failover, or names another primary.
    elif ! is_among "$successor:$LINK_PORT" "$replicas"; then
        echo blind # It does not reach the successor.
    elif [ -z "$peer" ]; then
        echo alone # It knows no other sentinel, in whose name the result could be announced.
    else
        echo ready
    fi
}

is_any_busy() {
    local voters="$1"
    case $voters in
        *"busy "*) return 0 ;;
        *) return 1 ;;
    esac
}

# are_enough VOTERS STATES: true if the voters in these states (`ready|alone`) are a majority of the sentinels, and reach the quorum.
are_enough() {
    local voters="$1" states="$2" count
    count=$(printf '%s\n' "$voters" | grep -cE "^($states) ")
    is_majority "$count" && [ "$count" -ge "$QUORUM" ]
}

# can_fail_over VOTERS: false if too few sentinels answer and reach the successor for any failover, even for one of their own.
can_fail_over() {
    local voters="$1"
    are_enough "$voters" 'ready|alone|busy'
}

# decide_on_election VOTERS: `epoch NUMBER` in which to ask for their votes, or `refrain`.
decide_on_election() {
    local voters="$1"
    if is_any_busy "$voters"; then
        echo "refrain: they suspect this node already"
    elif ! are_enough "$voters" ready; then
        echo "refrain: too few of them can vote"
    else
        echo "epoch $(next_epoch "$voters"): enough of them are ready"
    fi
}

# next_epoch VOTERS: prints the first epoch that none of the ready ones is known to have used.
next_epoch() {
    local voters="$1"
    printf '%s\n' "$voters" | {
        local state epoch highest_epoch=0
        while read -r state _ epoch _; do
            if [ "$state" = ready ] && [ "$epoch" -gt "$highest_epoch" ]; then
                highest_epoch=$epoch
            fi
        done
        echo $((highest_epoch + 1))
    }
}

# decide_by_votes VOTES ASKED_MS: `won MANDATE_MS`, `lost` or `busy`. Until MANDATE_MS, no sentinel that has voted can promote a node.
decide_by_votes() {
    local votes="$1" asked_ms="$2" least_calm_ms
    if is_any_busy "$votes"; then
        echo "busy: they suspect this node already"
    elif ! are_enough "$votes" ready; then
        echo "lost: too few of them have voted"
    else
        least_calm_ms=$(printf '%s\n' "$votes" | sort -k 4,4n | { read -r _ _ _ calm_ms _ && echo "$calm_ms"; })
        echo "won $((asked_ms + least_calm_ms)): a majority of them has voted"
    fi
}

# Actions

# each_voter VOTERS COMMAND…: runs the command for all that are ready at the same time, with SENTINEL, ID and PEER as further arguments.
each_voter() {
    local voters="$1"
    shift
    printf '%s\n' "$voters" | {
        local state sentinel id peer
        while read -r state sentinel _ _ id peer _; do
            if [ "$state" = ready ]; then
                "$@" "$sentinel" "$id" "$peer" &
            fi
        done
        wait
    }
}

# request_vote SUCCESSOR EPOCH SENTINEL ID: prints its view if it has voted for itself, or has become busy.
# A sentinel that has its own vote and still runs no failover is no candidate in that epoch.
request_vote() {
    local successor="$1" epoch="$2" sentinel="$3" id="$4" view
    view=$(reply_seconds=1 voter_view "$successor" "$sentinel" "$epoch" "$id")
    case $view in
        "busy "* | "ready "*" $id,$epoch") echo "$view" ;;
    esac
}

# hold_election SUCCESSOR VOTERS EPOCH: prints the decision of `decide_by_votes`.
hold_election() {
    local successor="$1" voters="$2" epoch="$3" asked_ms votes
    asked_ms=$(now_ms)
    votes=$(each_voter "$voters" request_vote "$successor" "$epoch")
    decide_by_votes "$votes" "$asked_ms"
}

# may_promote MANDATE_MS HISTORY OFFSET NODE
may_promote() {
    local mandate_ms="$1" history="$2" offset="$3" node="$4"
    is_synced "$history" "$offset" "$node" && [ "$(now_ms)" -lt "$mandate_ms" ]
}

# announce SUCCESSOR EPOCH SENTINEL ID PEER: prints the successor if the sentinel names it afterwards.
# A sentinel registers an unknown sender as one more sentinel, so the message names one that it knows.
# PUBLISH also answers 1 for a message that is ignored, so its reply proves nothing.
announce() {
    local successor="$1" epoch="$2" sentinel="$3" sender="$5"
    printf '%s\n' \
        "PUBLISH __sentinel__:hello $sender,$epoch,$SERVICE,$successor,$LINK_PORT,$epoch" \
        "SENTINEL get-master-addr-by-name $SERVICE" |
        ask admin "$sentinel" "$SENTINEL_PORT" | grep -xF "$successor"
}

leave_to_sentinels() {
    local reason="$1"
    say "leaving the failover to the sentinels, because $reason"
}

# win_election SUCCESSOR VOTERS: sets `epoch`, and `mandate_ms` to the time until which the successor may be promoted.
win_election() {
    local successor="$1" voters="$2" decision verdict
    decision=$(decide_on_election "$voters")
    verdict=${decision%%: *}
    if [ "${verdict%% *}" != epoch ]; then
        leave_to_sentinels "${decision#*: }"
        return 1
    fi

    epoch=${verdict#epoch }
    decision=$(hold_election "$successor" "$voters" "$epoch")
    if [ "${decision%%: *}" = lost ]; then
        # No command shows a sentinel's current epoch, and it survives SENTINEL REMOVE, as at a `promote`.
        # So they are asked again, in an epoch that no count of failovers reaches.
        epoch=$(date +%s)
        decision=$(hold_election "$successor" "$voters" "$epoch")
    fi
    verdict=${decision%%: *}
    if [ "${verdict%% *}" != won ]; then
        leave_to_sentinels "${decision#*: }"
        return 1
    fi
    mandate_ms=${verdict#won }
}

# install_successor SUCCESSOR HISTORY OFFSET VOTERS EPOCH MANDATE_MS REPLICA…: true when a sentinel names the successor. One is enough:
# it tells the others. The successor must have reached OFFSET in HISTORY, the replication id of this node.
install_successor() {
    local successor="$1" history="$2" offset="$3" voters="$4" epoch="$5" mandate_ms="$6" heard
    shift 6
    if ! promote "$successor" "may_promote $mandate_ms $history $offset"; then
        leave_to_sentinels "$successor was not promoted in time"
        return 1
    fi

    # The replicas are repointed even if nobody listens: whichever node the sentinels choose then has all data.
    heard=$(
        each_voter "$voters" announce "$successor" "$epoch" &
        repoint_replicas "$successor" "$@"
        wait
    )
    if [ -z "$heard" ]; then
        leave_to_sentinels "they ignored the announcement"
        return 1
    fi
    say "$successor was promoted in epoch $epoch of the sentinels, because a majority of them has voted"
}

# lead_failover SUCCESSOR HISTORY OFFSET VOTERS REPLICA…
lead_failover() {
    local successor="$1" history="$2" offset="$3" voters="$4" epoch mandate_ms
    shift 4
    win_election "$successor" "$voters" || return 1
    install_successor "$successor" "$history" "$offset" "$voters" "$epoch" "$mandate_ms" "$@"
}
