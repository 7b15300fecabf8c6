# A primary that comes back may have been replaced in the meantime, or may be replaced right now. Writes that it acknowledged would be lost
# when it learns of that. It asked who is primary before its server started (role.sh), but
# - under Sentinel a failover may be under way just then: its old replicas follow it again, so `min-replicas-to-write` does not stop it,
#   and it would acknowledge writes until the sentinels demote it, some ten seconds later;
# - in a cluster a primary stays flagged as failed for two node timeouts, even if it has long been back.
#   As soon as a replica has copied its data again, that replica is elected in its place. The server itself refuses writes only for 2 s
#   (CLUSTER_WRITABLE_DELAY);
# - in plain replication a replica that was promoted by hand may have been down just then, or was promoted while this node loaded its data.
# So a primary starts with its writes refused (NOREPLICAS: it demands more replicas than there can be) and accepts them when the
# sentinels have seen it back, or other nodes have answered, and none of them names another primary.
# Begin to read at `complete_start`.
. "$scripts/large_log.sh"
NOBODY_HAS=1000000
PEERS_SECONDS=5     # for peers that start together with this node, as after a restart of the machine
NOTICED_SECONDS=1.5 # by then all nodes of a cluster agree whether a primary was away; it takes no writes that early anyway
ALONE=alone         # in the title of a primary that nobody could confirm: a node that was promoted meanwhile does not follow it

hold_line() { printf 'min-replicas-to-write %s\n' "$NOBODY_HAS"; }

# Facts

# sentinel_view SENTINEL AGE_MS: prints its view of this node, whose server has run for AGE_MS, as one word. Prints nothing if it is silent.
#   seen     This server has answered its last ping.
#   unseen   It has not heard from this server yet.
#   busy     A failover is under way.
#   ADDRESS  It names that node as primary.
sentinel_view() {
    local sentinel="$1" age_ms="$2"
    ask admin "$sentinel" "$SENTINEL_PORT" SENTINEL MASTER "$SERVICE" | tr -d '\r' | {
        local name value named='' flags='' unanswered_ms=1 answered_ms="$age_ms"
        while read -r name && read -r value; do
            case $name in
                ip) named=$value ;;
                flags) flags=$value ;;
                last-ping-sent) unanswered_ms=$value ;; # 0 when nothing is awaited
                last-ok-ping-reply) answered_ms=$value ;;
            esac
        done
        if [ "$named" = "$ADDRESS" ]; then
            state_at_sentinel "$flags" "$unanswered_ms" "$answered_ms" "$age_ms"
        elif [ -n "$named" ]; then
            echo "$named"
        fi
    }
}

state_at_sentinel() {
    local flags="$1" unanswered_ms="$2" answered_ms="$3" age_ms="$4"
    case $flags in
        *failover_in_progress*) echo busy ;;
        *down* | *disconnected*) echo unseen ;;
        *)
            if [ "$unanswered_ms" -eq 0 ] && [ "$answered_ms" -lt "$age_ms" ]; then
                echo seen
            else
                echo unseen
            fi
            ;;
    esac
}

sentinel_views() {
    local age_ms="$1" sentinel
    for sentinel in $SENTINELS; do
        sentinel_view "$sentinel" "$age_ms" &
    done
    wait
}

# member_view MEMBER OWN_ID: prints another cluster node's view of this one, or nothing if it is silent or loading.
# The view is `failed` if a replica was or may be elected in this node's place, and else `seen`.
member_view() {
    local member="$1" own_id="$2"
    ask admin "$member" "$PORT" CLUSTER NODES | tr -d '\r' | grep "^$own_id " | {
        local flags slots
        read -r _ _ flags _ _ _ _ _ slots
        if [ -z "$flags" ]; then
            return 0
        elif has_flag "$flags" fail 'fail?' || [ -z "$slots" ]; then
            echo failed
        else
            echo seen
        fi
    }
}

# Asks the replicas of this node, whatever their shard, because a cluster moves replicas by itself, and a few primaries, who would elect them.
member_views() {
    local working own_id replicas primaries member
    working=$(me CLUSTER NODES | grep -v ',fail')
    own_id=$(printf '%s\n' "$working" | grep myself | cut -d ' ' -f 1)
    replicas=$(printf '%s\n' "$working" | grep " $own_id ")
    primaries=$(printf '%s\n' "$working" | grep ' master ' | head -n "$WITNESSES")
    for member in $(printf '%s\n' "$replicas" "$primaries" | cut -d ' ' -f 2 | cut -d : -f 1); do
        # An address that the stack does not have is a former one, and may belong to a stranger now.
        if is_among "$member" "$PEERS"; then
            member_view "$member" "$own_id" &
        fi
    done
    wait
}

# views_of_others AGE_MS: asks those who would replace this node.
views_of_others() {
    local age_ms="$1"
    case $TOPOLOGY in
        sentinel) sentinel_views "$age_ms" ;;
        cluster) member_views ;;
        *) peer_views ;;
    esac
}

# Decisions. Each takes VIEWS and WAITED_SECONDS, and has one of these verdicts:
#   accept          This node is still the primary, and accepts writes.
#   accept alone    It accepts writes, although nobody could confirm it.
#   follow ADDRESS  That node has replaced it.
#   wait            It asks again.

# Sentinels that are silent, or name a node that is not primary any more, are waited for as long as a failover takes.
decide_by_sentinels() {
    local views="$1" waited="$2" majority
    majority=$(majority_of "$views")
    if [ "$(count_lines busy "$views")" -gt 0 ]; then
        echo "wait: a sentinel runs a failover" # one that fails ends by its own timeout
    elif [ "$majority" = seen ] && [ "$(count_lines seen "$views")" -eq "$(how_many "$views")" ]; then
        echo "accept: a majority of the sentinels answers, and all of those have seen it back"
    elif [ -n "$majority" ] && ! is_among "$majority" 'seen unseen'; then
        echo "follow $majority: a majority of the sentinels names that node"
    elif [ "$waited" -lt "$FAILOVER_BOUND_SECONDS" ]; then
        echo "wait: some sentinels have not seen it back, and may still begin a failover"
    elif [ -n "$majority" ]; then
        echo "accept: a majority of the sentinels still names it after the time of a failover"
    else
        echo "accept $ALONE: no majority of the sentinels agrees after the time of a failover"
    fi
}

# When the peers contradict each other, or this node, a node was promoted while others were down. Which of two primaries has the newer data
# cannot be known here, so it waits until all agree, or a person settles it. Silent peers are waited for as long as they may take to start.
decide_by_peers() {
    local views="$1" waited="$2" primary followers
    primary=$(printf '%s\n' "$views" | sed -n 's/^primary://p' | head -n 1)
    followers=$(count_lines mine "$views")
    if [ -n "$primary" ] && [ "$followers" -gt 0 ]; then
        echo "wait: $primary serves as primary, but a replica follows this node"
    elif [ -n "$primary" ]; then
        echo "follow $primary: that node serves as primary, and no replica follows this one"
    elif [ "$followers" -gt 0 ]; then
        echo "accept: a replica follows it, and no other node serves as primary"
    elif [ "$(count_lines other "$views")" -gt 0 ]; then
        echo "wait: a replica follows another node, which does not serve"
    elif [ "$(count_lines unsure "$views")" -gt 0 ]; then
        echo "wait: another node came back as primary, too"
    elif [ "$(how_many "$views")" -eq "$(count_words "$PEERS")" ]; then
        echo "accept: no other node has a role"
    elif [ "$waited" -lt "$PEERS_SECONDS" ]; then
        echo "wait: some nodes do not answer, and may be starting"
    else
        echo "accept $ALONE: some nodes have not answered in $PEERS_SECONDS s"
    fi
}

# A failure is broadcast to all nodes, and all clear it within the time of a failover, so a few answers are enough.
decide_by_members() {
    local views="$1" waited="$2" doubt=''
    case $views in
        '') doubt="no other node answers" ;;
        *failed*) doubt="other nodes take it for failed" ;;
    esac
    if [ -z "$doubt" ]; then
        echo "accept: no node takes it for failed"
    elif [ "$waited" -lt $((2 * FAILOVER_BOUND_SECONDS)) ]; then
        echo "wait: $doubt"
    else
        echo "accept: no replica was elected in twice the time of a failover"
    fi
}

decide_on_writes() {
    case $TOPOLOGY in
        sentinel) decide_by_sentinels "$@" ;;
        cluster) decide_by_members "$@" ;;
        *) decide_by_peers "$@" ;;
    esac
}

# Actions

# accept_writes WHY BEGAN_MS: false only if the server ends meanwhile.
accept_writes() {
    local why="$1" began_ms="$2" declared
    declared=$(declared_value min-replicas-to-write)
    until [ "$(me CONFIG SET min-replicas-to-write "${declared:-0}")" = OK ]; do
        alive || return 1
        sleep 0.1
    done
    say "min-replicas-to-write is ${declared:-0} again after $(($(now_ms) - began_ms)) ms: $why"
}

# set_title [MARK]
set_title() {
    local mark="${1:-}"
    me CONFIG SET proc-title-template "$(identity)${mark:+ $mark}" >/dev/null
}

# follow_successor SUCCESSOR REASON: false if that node follows this one, because two nodes that follow each other never sync.
follow_successor() {
    local successor="$1" reason="$2"
    if [ "$(peer_view "$successor")" = mine ]; then
        return 1
    fi
    say "$successor took over meanwhile: following it, because $reason"
    me REPLICAOF "$successor" "$LINK_PORT" >/dev/null
}

# Sentinels see no priority in a server that calls itself primary, so they would promote a replaced one while its successor is down.
# It refuses REPLICAOF while it loads its data, so they are locked out until then.
# The file MARK gets the successor's address, and tells a later run of this task to let them in.
lock_out_sentinels_if_replaced() {
    local mark="$1"
    if [ ! -s "$mark" ]; then
        majority_of_sentinels > "$mark"
    fi
    if [ -s "$mark" ]; then
        me ACL SETUSER sentinel off >/dev/null
        me CLIENT KILL USER sentinel >/dev/null
    fi
}

# Returns when the server has loaded its data, and follows a node that has replaced it meanwhile.
await_answer() {
    local mark="$RUN/replaced-by" successor
    until me PING | grep -qE 'PONG|MASTERDOWN'; do
        alive || return 1
        sleep 0.1
        if [ "$TOPOLOGY" = sentinel ] && me PING | grep -q LOADING; then
            lock_out_sentinels_if_replaced "$mark"
        fi
    done
    read -r successor 2>/dev/null < "$mark" || return 0
    follow_successor "$successor" "the sentinels named it while this node loaded its data"
    [ "$(me ACL SETUSER sentinel on)" = OK ] || return 1
    rm "$mark"
}

# serve_as_replica IS_ALONE BEGAN_MS: nobody writes to a replica, so this lifts the guard for the day when it is promoted.
serve_as_replica() {
    local is_alone="$1" began_ms="$2"
    if [ -n "$is_alone" ]; then
        set_title
    fi
    accept_writes "another node took over" "$began_ms"
    me CONFIG REWRITE >/dev/null
}

# confirm_primary BEGAN_MS: returns when it is settled whether this node is still the primary.
confirm_primary() {
    local began_ms="$1" answering_since waited views decision verdict reason why is_alone='' said_reason=''
    answering_since=$(seconds)
    if [ "$TOPOLOGY" = cluster ]; then
        sleep "$NOTICED_SECONDS"
    fi
    while alive; do
        if [ "$(me ROLE | head -n 1)" = slave ]; then
            serve_as_replica "$is_alone" "$began_ms"
            return
        fi
        waited=$(($(seconds) - answering_since))
        views=$(views_of_others $(($(now_ms) - began_ms)))
        decision=$(decide_on_writes "$views" "$waited")
        verdict=${decision%%: *}
        reason=${decision#*: }
        why="still primary, because $reason (the others say: $(printf '%s' "$views" | tr '\n' ' '))"

        if [ "$verdict" = accept ] && [ -n "$is_alone" ]; then
            set_title
            say "$why"
            return
        elif [ "$verdict" = accept ]; then
            accept_writes "$why" "$began_ms"
            return
        elif [ "$verdict" = "accept $ALONE" ] && [ -z "$is_alone" ]; then
            is_alone=yes
            set_title "$ALONE"
            accept_writes "$why" "$began_ms"
            [ "$TOPOLOGY" = sentinel ] || return 0 # sentinels that return late may still name another node
        elif [ "${verdict%% *}" = follow ] && follow_successor "${verdict#follow }" "$reason"; then
            continue
        elif [ "$verdict" = wait ] && [ -z "$is_alone" ] && [ "$reason" != "$said_reason" ]; then
            said_reason=$reason
            say "writes stay refused, because $reason"
        fi

        if [ "$waited" -lt 60 ]; then
            sleep 0.1
        else
            sleep 0.5
        fi
    done
}

# The task beside the server that lifts the guards of its start. It may be run again from the beginning, and is when it returns false.
# `held` and `stand_in` are from role.sh.
complete_start() {
    local began_ms
    began_ms=$(now_ms)
    if [ -n "$held" ]; then
        await_answer || return 1
    fi
    # Logins come first, because a primary that accepts writes lets every application in.
    allow_password_login || return 1
    if [ -n "${stand_in:-}" ]; then
        take_role_back "$stand_in" || return 1
    fi
    if [ -n "$held" ]; then
        confirm_primary "$began_ms" || return 1
    fi
    if [ "$TOPOLOGY" = cluster ]; then
        withhold_copies
    fi
}
