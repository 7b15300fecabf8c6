# What a node does when a sample shows that a replication link is gone or silent (docs/decisions/node-supervisor.md).
# While all links work, none of these jobs runs.
. "$scripts/forgotten.sh"
LAG_SECONDS=3      # a replica reports every second
SILENCE_SECONDS=15 # an idle primary pings every 10 s
LEASE_MS=4000      # longer than a round of `yield_to`
REDIALLING=$RUN/redialling # holds the server's repl-timeout while that is lowered

# note_link NAME VALUE: takes each line of `INFO persistence replication`, and sets the caller's variables. `linked` has the addresses
# that this node hears from, `lagging` the replicas that it has not heard from lately, and `followed` its primary.
note_link() {
    local address lag
    case $1:$2 in
        loading:*) linked='' lagging='' followed='' ;; # the first line
        master_host:*) followed=$2 ;;
        master_link_status:up) linked=$followed ;;
        master_last_io_seconds_ago:*) [ "$2" -le "$SILENCE_SECONDS" ] || linked='' ;;
        slave[0-9]*:ip=[0-9]*,state=online,*) # nodes of a standby announce a name
            address=${2#ip=} lag=${2##*,lag=}
            if [ "${lag%%,*}" -lt "$LAG_SECONDS" ]; then linked="$linked ${address%%,*}"; else lagging="$lagging ${address%%,*}"; fi
            ;;
    esac
}

# For each sample.
tend_links() {
    local peer
    if [ "$role" = master ]; then
        for peer in $lagging; do is_among "$peer" "$linked" || ! is_among "$peer" "$PEERS" || run_job reconnect_replica "$peer"; done
        [ "$TOPOLOGY" != sentinel ] || for peer in $PEERS; do is_among "$peer" "$linked" || run_job yield_to "$peer"; done
    fi
    if [ -e "$REDIALLING" ] || { [ -z "$linked" ] && [ -n "$followed" ] && is_among "$followed" "$PEERS"; }; then run_job redial_primary; fi
    [ -n "$linked" ] || [ -z "${HOSTS:-}" ] || run_job stop_if_forgotten
}

# kinship PEER: `successor` if it is a primary that was promoted from the caller's `history`, `rival` for any other confirmed primary.
# A rival counts only once this node has been primary for as long as a failover takes. Until then sentinels may name its predecessor.
kinship() {
    case $(ask admin "$1" "$PORT" INFO replication) in
        *role:master*"master_replid2:$history"*) echo successor ;;
        *role:master*) [ "$primary_seconds" -ge "$FAILOVER_BOUND_SECONDS" ] && [ "$(peer_view "$1")" = "primary:$1" ] && echo rival ;;
        *) false ;;
    esac
}

is_still_primary() { case $(me INFO replication) in *role:master*"master_replid:$history"*) ;; *) return 1 ;; esac; }

# deposing_views PEER KINSHIP: the views of the sentinels, and `paused` if writes are. That takes the word of one sentinel for a
# successor, and of most for a rival. A silent sentinel does not delay it.
deposing_views() {
    local view needed=1
    # shellcheck disable=SC2086 # counts the words
    [ "$2" = successor ] || needed=$(set -- $SENTINELS; echo $(($# / 2 + 1)))
    sentinel_views 0 | while read -r view; do
        echo "$view"
        case $2,$view in successor,busy | *",$1") ;; *) continue ;; esac
        [ $((needed -= 1)) -ne 0 ] || { me CLIENT PAUSE "$LEASE_MS" WRITE >/dev/null && echo paused; }
    done
}

may_follow() { is_primary "$successor" && is_still_primary; }

# yield_to PEER: a primary that has stalled or was cut off may have been replaced by a replica that has left it. Sentinels would tell it
# only after 8 s or more. It follows in the second round, so that a planned switchover can end in its own way.
yield_to() {
    local successor="$1" reply_seconds=1 kin views='' named=''
    while has_finished complete_start && [ ! -e "$DATA/fenced" ] && kin=$(kinship "$1") && is_still_primary; do
        views=$(deposing_views "$1" "$kin")
        if [ "$(majority_of "$views")" != "$1" ]; then
            named=''
            case $views in *paused*) sleep 0.1 ;; *) break ;; esac
        elif [ -z "$named" ]; then
            named=yes
            sleep 1
        elif ! has_finished watcher && set_role 127.0.0.1 may_follow "$1 $LINK_PORT"; then
            say "the sentinels have replaced this node with $1: following it"
        else
            break
        fi
    done
    case $views in *paused*) [ "$(role_of 127.0.0.1)" != slave ] || me CLIENT UNPAUSE >/dev/null ;; esac # a pause holds replication up
    sleep 0.25
}

is_lagging() {
    me INFO replication | tr -d '\r' | {
        local name value linked='' lagging=''
        while IFS=: read -r name value; do note_link "$name" "$value"; done
        is_among "$1" "$lagging" && ! is_among "$1" "$linked"
    }
}

trusts_its_link() { case $(ask admin "$1" "$PORT" INFO replication | tr '\r\n' '  ') in *"master_host:$ADDRESS "*status:up*) ;; *) return 1 ;; esac; }

# reconnect_replica PEER: after an outage, TCP waits for up to as long again before it retries. So a replica that answers on a new
# connection, and still does not report on its link, is told to open another one. It continues from its offset.
reconnect_replica() {
    local reply_seconds=1
    await 5 trusts_its_link "$1" || return
    sleep 1.2
    is_lagging "$1" && [ "$(ask admin "$1" "$PORT" CLIENT KILL TYPE master)" = 1 ] &&
        say "$1 answers, but its replication link has been silent for $LAG_SECONDS s or more: it connects again"
    sleep 1
}

link_state() { ask monitor 127.0.0.1 "$PORT" ROLE | sed -n 4p; }

has_connected() { [ "$(link_state)" != connecting ]; }

restore_timeout() {
    local seconds
    read -r seconds 2>/dev/null < "$REDIALLING" || return 0
    [ "$(me CONFIG SET repl-timeout "$seconds")" = OK ] && rm "$REDIALLING"
}

# TCP repeats an unanswered attempt to connect ever more rarely. When the primary answers again, a short timeout makes the server begin
# anew. No command does that in all topologies.
redial_primary() {
    # shellcheck disable=SC2034 # `send` reads it
    local reply_seconds=1 seconds
    while restore_timeout && [ "$(link_state)" = connecting ]; do
        is_primary "$followed" || { sleep 0.1 && continue; }
        if ! has_connected && seconds=$(me CONFIG GET repl-timeout | grep -x '[0-9][0-9]*') && echo "$seconds" > "$REDIALLING"; then
            me CONFIG SET repl-timeout 1 >/dev/null
            await 3 has_connected
            restore_timeout
        fi
        break
    done
    sleep 1
}
