# What a node does when a sample shows that a replication link is gone or silent (docs/decisions/node-supervisor.md).
# While all links work, none of these jobs runs.
. "$scripts/forgotten.sh"
LAG_SECONDS=3      # a replica reports every second
SILENCE_SECONDS=15 # an idle primary pings every 10 s
LEASE_MS=4000      # longer than a round of `yield_to`
REDIALLING=$RUN/redialling # holds the server's repl-timeout while that is lowered

# The links in the last sample. Only `note_link` sets these variables.
link_heard=''   # the addresses that this node hears from
link_lagging='' # the replicas that it has not heard from lately
link_primary='' # the address that it follows

# note_link NAME VALUE: takes each line of `INFO persistence replication`.
note_link() {
    local name="$1" value="$2" address lag
    case $name:$value in
        loading:*) link_heard='' link_lagging='' link_primary='' ;; # the first line
        master_host:*) link_primary=$value ;;
        master_link_status:up) link_heard=$link_primary ;;
        master_last_io_seconds_ago:*)
            if [ "$value" -gt "$SILENCE_SECONDS" ]; then
                link_heard=''
            fi
            ;;
        slave[0-9]*:ip=[0-9]*,state=online,*) # nodes of a standby announce a name
            address=${value#ip=}
            lag=${value##*,lag=}
            if [ "${lag%%,*}" -lt "$LAG_SECONDS" ]; then
                link_heard="$link_heard ${address%%,*}"
            else
                link_lagging="$link_lagging ${address%%,*}"
            fi
            ;;
    esac
}

# A replica that has connected again may be listed twice.
has_only_lagging_link() {
    local peer="$1"
    is_among "$peer" "$link_lagging" && ! is_among "$peer" "$link_heard"
}

has_lost_its_primary() {
    if [ -n "$link_heard" ] || [ -z "$link_primary" ]; then
        return 1
    fi
    is_among "$link_primary" "$PEERS"
}

# tend_links ROLE HISTORY TERM_SECONDS: starts the jobs for which a sample shows a reason.
# The node has had that role and that replication id for TERM_SECONDS.
tend_links() {
    local role="$1" history="$2" term_seconds="$3" peer
    if [ "$role" = master ]; then
        for peer in $link_lagging; do
            if has_only_lagging_link "$peer" && is_among "$peer" "$PEERS"; then
                run_job reconnect_replica "$peer"
            fi
        done
    fi
    if [ "$role" = master ] && [ "$TOPOLOGY" = sentinel ]; then
        for peer in $PEERS; do
            if ! is_among "$peer" "$link_heard"; then
                run_job yield_to "$peer" "$history" "$term_seconds"
            fi
        done
    fi
    if [ -e "$REDIALLING" ] || has_lost_its_primary; then
        run_job redial_primary
    fi
    if [ -z "$link_heard" ] && [ -n "${HOSTS:-}" ]; then
        run_job stop_if_forgotten
    fi
}

# The job `yield_to`

# kinship PEER HISTORY PRIMARY_SECONDS: prints `successor` if it is a primary that was promoted from this node's history, and `rival`
# for any other confirmed primary. False if it is neither.
kinship() {
    local peer="$1" history="$2" primary_seconds="$3"
    case $(ask admin "$peer" "$PORT" INFO replication) in
        *role:master*"master_replid2:$history"*) echo successor ;;
        *role:master*)
            # Until this node has been primary for as long as a failover takes, sentinels may name its predecessor.
            [ "$primary_seconds" -ge "$FAILOVER_BOUND_SECONDS" ] || return 1
            [ "$(peer_view "$peer")" = "primary:$peer" ] || return 1
            echo rival
            ;;
        *) return 1 ;;
    esac
}

is_still_primary() {
    local history="$1"
    case $(me INFO replication) in
        *role:master*"master_replid:$history"*) return 0 ;;
        *) return 1 ;;
    esac
}

# deposing_views PEER KINSHIP: prints the views of the sentinels, and `paused` if it has paused writes. That takes the word of one
# sentinel for a successor, and of most for a rival. A silent sentinel does not delay it.
deposing_views() {
    local peer="$1" kin="$2" view needed=1
    if [ "$kin" != successor ]; then
        needed=$(($(count_words "$SENTINELS") / 2 + 1))
    fi
    sentinel_views 0 | while read -r view; do
        echo "$view"
        case $kin,$view in
            successor,busy | *",$peer") needed=$((needed - 1)) ;;
            *) continue ;;
        esac
        if [ "$needed" -eq 0 ]; then
            me CLIENT PAUSE "$LEASE_MS" WRITE >/dev/null
            echo paused
        fi
    done
}

has_paused() {
    local views="$1"
    case $views in
        *paused*) return 0 ;;
        *) return 1 ;;
    esac
}

may_follow() {
    local successor="$1" history="$2"
    is_primary "$successor" && is_still_primary "$history"
}

# yield_to PEER HISTORY PRIMARY_SECONDS: a primary that has stalled or was cut off may have been replaced by a replica that has left it.
# Sentinels would tell it only after 8 s or more.
yield_to() {
    local peer="$1" history="$2" primary_seconds="$3" reply_seconds=1 kin views='' was_named=''
    while has_finished complete_start && [ ! -e "$DATA/fenced" ]; do
        kin=$(kinship "$peer" "$history" "$primary_seconds") || break
        is_still_primary "$history" || break
        views=$(deposing_views "$peer" "$kin")
        if [ "$(majority_of "$views")" != "$peer" ]; then
            was_named=''
            has_paused "$views" || break
            sleep 0.1
        elif [ -z "$was_named" ]; then # It follows in the second round, so that a planned switchover can end in its own way.
            was_named=yes
            sleep 1
        elif has_finished watcher; then # The node is stopping.
            break
        elif set_role 127.0.0.1 "may_follow $peer $history" "$peer $LINK_PORT"; then
            say "the sentinels have replaced this node with $peer: following it"
            note_deposition "$peer"
        else
            break
        fi
    done
    if has_paused "$views" && [ "$(role_of 127.0.0.1)" = slave ]; then # a pause holds replication up
        me CLIENT UNPAUSE >/dev/null
    fi
    sleep 0.25
}

# The job `reconnect_replica`

# is_lagging PEER: asks the server again.
is_lagging() {
    local peer="$1"
    me INFO replication | tr -d '\r' | {
        local name value link_heard='' link_lagging=''
        while IFS=: read -r name value; do
            note_link "$name" "$value"
        done
        has_only_lagging_link "$peer"
    }
}

trusts_its_link() {
    local peer="$1"
    case $(ask admin "$peer" "$PORT" INFO replication | tr '\r\n' '  ') in
        *"master_host:$ADDRESS "*status:up*) return 0 ;;
        *) return 1 ;;
    esac
}

# reconnect_replica PEER: after an outage, TCP waits for up to as long again before it retries. So a replica that answers on a new
# connection, and still does not report on its link, is told to open another one. It continues from its offset.
reconnect_replica() {
    local peer="$1" reply_seconds=1
    await 5 trusts_its_link "$peer" || return 1
    sleep 1.2
    if is_lagging "$peer" && [ "$(ask admin "$peer" "$PORT" CLIENT KILL TYPE master)" = 1 ]; then
        say "$peer answers, but its replication link has been silent for $LAG_SECONDS s or more: it connects again"
    fi
    sleep 1
}

# The job `redial_primary`

link_state() { ask monitor 127.0.0.1 "$PORT" ROLE | sed -n 4p; }

has_connected() { [ "$(link_state)" != connecting ]; }

restore_timeout() {
    local seconds
    read -r seconds 2>/dev/null < "$REDIALLING" || return 0
    [ "$(me CONFIG SET repl-timeout "$seconds")" = OK ] && rm "$REDIALLING"
}

# A short timeout makes the server give up its attempt to connect, and begin anew. No command does that in all topologies.
lower_timeout_briefly() {
    local seconds
    seconds=$(me CONFIG GET repl-timeout | grep -x '[0-9][0-9]*') || return 1
    echo "$seconds" > "$REDIALLING" || return 1
    me CONFIG SET repl-timeout 1 >/dev/null
    await 3 has_connected
    restore_timeout
}

# TCP repeats an unanswered attempt to connect ever more rarely. So the server makes a new one when its primary answers again.
redial_primary() {
    # shellcheck disable=SC2034 # `send` reads it
    local reply_seconds=1
    while restore_timeout && ! has_connected; do
        if is_primary "$link_primary"; then
            has_connected || lower_timeout_briefly
            break
        fi
        sleep 0.1
    done
    sleep 1
}
