# Before a primary stops, a replica in sync takes over, so that writes pause for milliseconds and none is lost.
# This takes about HANDOVER_SECONDS at most, and does not wait for a node that is stopping too.
# Begin to read at `hand_over`. A DEADLINE is in `seconds`. A step that fails sets `obstacle` to the reason.
# For the rest of the stop, `successor` is the chosen replica, and `handed_over` is `yes` once it has taken over.
. "$scripts/held_connection.sh"
. "$scripts/key_counts.sh"
HANDOVER_SECONDS=6
PAUSE_MS=86400000 # until the server ends, however long this script is held up: it must not acknowledge what its successor lacks
PROMOTION_MS=500  # what must be left of a mandate
REWRITE_SECONDS=8
handed_over=''

own_title() { me CONFIG GET proc-title-template | tail -n 1; }

# Nobody hands over to a node with this mark. The next start sets the title again.
mark_stopping() {
    local title
    title=$(own_title)
    [ -n "$title" ] || return 1
    me CONFIG SET proc-title-template "$title stopping" >/dev/null
}

is_stopping() {
    local node="$1"
    case $(title_of "$node") in
        *" stopping") return 0 ;;
        *"redis-topologies:$STACK/"*) return 1 ;;
    esac
    return 0 # no answer, or a stranger: not a successor either way
}

# True when no database has a key; false when the server does not answer.
has_no_keys() {
    case $(me INFO keyspace) in
        *db[0-9]*) return 1 ;;
        '# Keyspace'*) return 0 ;;
        *) return 1 ;;
    esac
}

# True when convergence has marked this node as one that left the stack (topologies/operations/converge/scaling.py), and it is really outside.
has_left() {
    case $(own_title) in *" left") ;; *) return 1 ;; esac
    if [ "$TOPOLOGY" = cluster ]; then
        [ "$(me CLUSTER INFO | field cluster_known_nodes)" = 1 ] && has_no_keys
    else
        [ "$(me ROLE | sed -n 2p)" = 127.0.0.1 ]
    fi
}

# "ADDRESS OFFSET" for each online replica. Nodes of a standby announce a name, and are left out.
online_replicas() { me INFO replication | sed -nE 's/^slave[0-9]+:ip=([0-9][^,]+),.*state=online,offset=([0-9]+),.*/\1 \2/p'; }

# The same for those that answer. Clients must not be paused while another one is waited for.
answering_replicas() {
    online_replicas | {
        local address offset
        while read -r address offset; do follows_me "$address" && echo "$address $offset" & done
        wait
    }
}

# candidate ADDRESS OFFSET: "PRIORITY IS_TEMPORARY OFFSET ADDRESS", or nothing if it must not take over. Only Sentinel has priorities.
candidate() {
    local address="$1" offset="$2" priority=1
    if is_stopping "$address" || lacks_keys "$address"; then
        return 0
    fi
    if [ "$TOPOLOGY" = sentinel ]; then
        priority=$(ask admin "$address" "$PORT" INFO replication | field slave_priority)
    fi
    [ "${priority:-0}" -gt 0 ] || return 0
    if is_among "$address" "$PEERS"; then
        echo "$priority 0 $offset $address"
    else
        echo "$priority 1 $offset $address"
    fi
}

# best_candidate REPLICAS: declared ones come before temporary ones (topologies/operations/converge/temporary_replicas.py), and then the most advanced.
best_candidate() {
    local choices="$1"
    [ -n "$choices" ] || return 1
    printf '%s\n' "$choices" | {
        local address offset
        while read -r address offset; do candidate "$address" "$offset" & done
        wait
    } | sort -k 1,1n -k 2,2n -k 3,3nr | { read -r _ _ _ best && echo "$best"; }
}

# The replicas of a primary that is not confirmed may hold outdated data (confirm.sh). In a cluster, the votes decide.
is_confirmed() { [ "$TOPOLOGY" = cluster ] || [ "$(me CONFIG GET min-replicas-to-write | tail -n 1)" != "$NOBODY_HAS" ]; }

# Sets `answering` and `successor`. False while it is worth waiting for one: a replica may still be copying.
is_choice_made() {
    local peer
    if is_confirmed; then
        answering=$(answering_replicas)
        successor=$(best_candidate "$answering") && return 0
    fi
    successor=''
    for peer in $SHARD_PEERS; do
        if follows_me "$peer" && ! is_stopping "$peer" && ! lacks_keys "$peer"; then
            return 1
        fi
    done
    return 0
}

# in_time DEADLINE CONDITION…
in_time() {
    local deadline="$1"
    shift
    await $((deadline - $(seconds))) "$@"
}

# A replica is marked too, and before its role is read: if it is promoted at this instant, it hands over in its turn.
hand_over() {
    local deadline began_ms answering='' obstacle is_marked=yes
    deadline=$(($(seconds) + HANDOVER_SECONDS))
    mark_stopping || is_marked=''
    finish_switchover "$deadline"
    if [ -z "$PEERS" ] || [ "$TOPOLOGY" = standalone ]; then
        return 0
    fi
    if [ -z "$is_marked" ] && ! mark_stopping; then
        say "no handover is possible while the server does not answer, or is at maxclients"
        return 0
    fi
    is_primary 127.0.0.1 || return 0
    if ! in_time "$deadline" is_choice_made; then
        say "no replica became ready in $HANDOVER_SECONDS s: stopping without a successor"
    elif [ -z "$successor" ]; then
        say "no replica follows, or all are stopping too or lack keys: stopping without a successor"
    elif began_ms=$(now_ms) && "hand_over_$TOPOLOGY" "$deadline" "$successor" "$answering"; then
        handed_over=yes
        me CONFIG SET shutdown-timeout 0 >/dev/null # the successor has everything: do not wait for replicas while clients hang here
        say "handed over to $successor in $(($(now_ms) - began_ms)) ms"
        announce_handover "$successor" & # clients wait for the end of this server
        return 0
    else
        say "stopping without a successor, because $obstacle"
    fi
    bar_incomplete_replicas "$(printf '%s\n' "$answering" | cut -d ' ' -f 1)"
}

# The server may have reached maxclients during the pause, and then does not answer.
has_changed_places() {
    local replica="$1"
    is_primary "$replica" && ! is_primary 127.0.0.1
}

has_election_ended() {
    local replica="$1"
    has_changed_places "$replica" || [ -z "$(role_of "$replica")" ]
}

# hand_over_cluster DEADLINE REPLICA: the servers pause writes and compare offsets themselves.
hand_over_cluster() {
    local deadline="$1" replica="$2"
    obstacle="$replica did not take over"
    change "$replica" "$PORT" follows_me 'CLUSTER FAILOVER' || return 1
    in_time "$deadline" has_election_ended "$replica" || return 1
    has_changed_places "$replica" || return 1
    sleep 0.2 # as a replica this node tells clients where to go (MOVED); afterwards they would find nobody
}

# pause_for_successor DEADLINE REPLICA: pauses writes, and waits until that replica has all of them.
# Sets `last_history` and `last_offset`, which a successor must have, and `replicas` to those that were online.
# A handover never lifts the pause, because a promotion may succeed without an answer.
pause_for_successor() {
    local deadline="$1" replica="$2" info replica_count
    obstacle="$replica did not catch up"
    replicas=$(online_replicas | cut -d ' ' -f 1)
    info=$(printf '%s\n' "CLIENT PAUSE $PAUSE_MS WRITE" 'INFO replication keyspace' | me) # a second connection might be refused
    case $info in OK*) ;; *) return 1 ;; esac
    last_history=$(printf '%s\n' "$info" | field master_replid)
    last_offset=$(printf '%s\n' "$info" | field master_repl_offset)
    if [ -z "$last_history" ] || [ -z "$last_offset" ]; then
        return 1
    fi
    in_time "$deadline" is_synced "$last_history" "$last_offset" "$replica" || return 1
    replica_count=$(key_count_of "$replica") || return 1
    obstacle="$replica lacks keys"
    ! mark_if_incomplete "$replica" "$replica_count" "$(printf '%s\n' "$info" | read_key_count)"
}

# have_all_caught_up OFFSET REPLICAS: they are asked themselves, because this node knows their offsets with a delay of up to a second.
have_all_caught_up() {
    local goal="$1" replicas="$2" replica offset
    for replica in $replicas; do
        offset=$(ask admin "$replica" "$PORT" INFO replication | field master_repl_offset)
        [ "${offset:-0}" -ge "$goal" ] || return 1
    done
}

# are_sentinels_calm REPLICA: sets `voters` to their views of a failover to that replica.
are_sentinels_calm() {
    local replica="$1"
    voters=$(voter_views "$replica")
    ! is_any_busy "$voters"
}

# find_promoted_replica REPLICAS: sets `successor`.
find_promoted_replica() {
    local replicas="$1"
    for successor in $replicas; do
        if is_primary "$successor"; then
            return 0
        fi
    done
    return 1
}

# request_failover DEADLINE REPLICA OFFSET REPLICAS: for sentinels that cannot be led, because they are too few or deaf to the
# announcement. Sets `successor`: SENTINEL FAILOVER may choose any replica, and a second request promotes a second one.
# The last sentinel is asked first: it will be the last to name the new primary, and clients ask the first.
request_failover() {
    local deadline="$1" replica="$2" offset="$3" replicas="$4" voters sentinel checked_ms
    obstacle="a replica did not catch up"
    in_time "$deadline" have_all_caught_up "$offset" "$replicas" || return 1
    obstacle="no sentinel could start a failover"
    are_sentinels_calm "$replica" || return
    # shellcheck disable=SC2086 # one line for each address
    for sentinel in $(printf '%s\n' $SENTINELS | sort -r); do
        printf '%s\n' "$voters" | cut -d ' ' -f 2 | grep -qxF "$sentinel" || continue
        checked_ms=$(now_ms) # the request deposes whichever primary that sentinel names
        case $(voter_view "$replica" "$sentinel" 0 nobody) in busy*) return 1 ;; '') continue ;; esac
        is_fresh "$checked_ms" || return
        case $(ask admin "$sentinel" "$SENTINEL_PORT" SENTINEL FAILOVER "$SERVICE") in
            OK | *INPROG* | '') # no answer: it may have begun
                obstacle="no replica was promoted in time"
                in_time "$deadline" find_promoted_replica "$replicas"
                return
                ;;
        esac
    done
    return 1
}

# hand_over_sentinel DEADLINE REPLICA ANSWERING_REPLICAS: changes `successor` if the sentinels promote another replica.
# The election is held while writes continue, and again if the replica has needed most of its mandate to catch up.
hand_over_sentinel() {
    local deadline="$1" replica="$2" answering="$3" voters epoch mandate_ms is_elected='' last_history last_offset replicas followers
    followers=$(printf '%s\n' "$answering" | cut -d ' ' -f 1)
    obstacle="the sentinels have a failover of their own"
    in_time "$deadline" are_sentinels_calm "$replica" || return 1
    if win_election "$replica" "$voters"; then
        is_elected=yes
    fi
    pause_for_successor "$deadline" "$replica" || return
    if [ -n "$is_elected" ] && [ $((mandate_ms - $(now_ms))) -lt "$PROMOTION_MS" ]; then
        win_election "$replica" "$voters" || is_elected=''
    fi
    # shellcheck disable=SC2086 # one argument for each address
    if [ -n "$is_elected" ] && install_successor "$replica" "$last_history" "$last_offset" "$voters" "$epoch" "$mandate_ms" $followers; then
        return 0
    fi
    request_failover "$deadline" "$replica" "$last_offset" "$replicas"
}

sentinels_know() {
    local sentinel
    for sentinel in $SENTINELS; do
        [ "$(ask admin "$sentinel" "$SENTINEL_PORT" SENTINEL get-master-addr-by-name "$SERVICE" | head -n 1)" != "$ADDRESS" ] || return 1
    done
}

# Keeps the address of the container for a moment after the server has ended: clients that still use it are refused at once and ask the
# sentinels again. After the address is gone, they would wait for their timeout.
linger() {
    if [ "$TOPOLOGY" != sentinel ] || [ -z "$handed_over" ]; then
        return 0
    fi
    await 3 sentinels_know && sleep 0.2
}

endpoint_routes_here() { me CLIENT LIST | grep -q " name=endpoint:$NODE "; }

# An endpoint closes its clients' connections to this node before they would get READONLY (topologies/endpoint/handover.py).
release_endpoints() {
    local new_primary="$1"
    endpoint_routes_here || return 0
    ask admin "$new_primary" "$PORT" CLIENT KILL USER monitor >/dev/null
    for _ in 1 2 3 4 5 6 7 8 9 10; do
        endpoint_routes_here || return 0
        sleep 0.02
    done
}

# may_succeed HISTORY OFFSET NODE
may_succeed() {
    local history="$1" offset="$2" node="$3"
    is_synced "$history" "$offset" "$node" && ! is_stopping "$node"
}

# hand_over_replication DEADLINE REPLICA
# The order leaves files that name one primary wherever it is cut short. The other replicas move first, so that none of them confirms
# this node against the successor. This node is saved as a replica last, when the successor is saved as primary.
# shellcheck disable=SC2034,SC2046,SC2086 # `send` reads reply_seconds; one argument for each address
hand_over_replication() {
    local deadline="$1" replica="$2" last_history last_offset replicas quick_replicas slow_replicas
    quick_replicas=$(reply_seconds=0.3; for peer in $SHARD_PEERS; do follows_me "$peer" && echo "$peer"; done)
    obstacle="the server accepts no connection"
    hold_connection || return
    pause_for_successor "$deadline" "$replica" || return
    repoint_replicas "$replica" $quick_replicas
    obstacle="$replica was not promoted, or could not save its role"
    # Not `promote`: the successor may stop before it can be asked again, and a transaction would hide a failure to save.
    change "$replica" "$PORT" "may_succeed $last_history $last_offset" 'REPLICAOF NO ONE' 'CONFIG REWRITE' || return
    release_endpoints "$replica"
    if ! slow_replicas=$(printf '%s\n' $SHARD_PEERS $replicas | sort -u | grep -vxF "${quick_replicas:-none}"); then
        send_held "REPLICAOF $replica $LINK_PORT" 'CONFIG REWRITE'
        return 0
    fi
    follow_and_resume "$replica" # clients must not wait for the slow replicas
    repoint_replicas "$replica" $slow_replicas
}

is_rewritten() { ! me INFO persistence | grep -qE '^aof_rewrite_(in_progress|scheduled):1'; }

# Redis loads hash fields wrongly from commands whose expiry has passed by then (field_expiry.sh), but not from a base file.
# So a rewrite saves a primary's next start the correction. An unfinished rewrite leaves the files as they are.
rewrite_field_expiries() {
    local info
    info=$(me INFO server persistence replication commandstats)
    case $info in *valkey_version:* | *aof_enabled:0* | *role:slave*) return 0 ;; esac
    printf '%s\n' "$info" | grep -qE '^cmdstat_(hp?expire(at)?|hsetex|hgetex|hpersist):' || return 0
    me CLIENT PAUSE $((REWRITE_SECONDS * 1000)) WRITE >/dev/null
    me BGREWRITEAOF >/dev/null
    await "$REWRITE_SECONDS" is_rewritten ||
        say "the append-only file was not rewritten in $REWRITE_SECONDS s: the next start corrects it for hash fields with an expiry"
}
