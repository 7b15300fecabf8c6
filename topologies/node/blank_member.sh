# A cluster node without slots may be blank, at the address of a primary whose volume is gone. That primary's replicas dial the address and
# would copy nothing over everything, and nobody elects them: a node whose address answers with another id is never declared failed.
# So this node delays every full sync without end, and has the best of them promoted (docs/decisions/who-may-be-primary.md).
NEVER_SECONDS=1000000 # as in topologies/health/observing/parameters.py

withholding_lines() { printf 'repl-diskless-sync yes\nrepl-diskless-sync-max-replicas 0\nrepl-diskless-sync-delay %s\n' "$NEVER_SECONDS"; }

allow_copies() {
    local diskless most delay
    diskless=$(declared_value repl-diskless-sync)
    most=$(declared_value repl-diskless-sync-max-replicas)
    delay=$(declared_value repl-diskless-sync-delay)
    me CONFIG SET repl-diskless-sync "${diskless:-yes}" repl-diskless-sync-max-replicas "${most:-0}" repl-diskless-sync-delay "${delay:-0}" >/dev/null
}

# The nodes of this stack that wait for a copy.
waiting_replicas() {
    local peer
    for peer in $(me INFO replication | sed -n 's/^slave[0-9]*:ip=\([^,]*\),.*/\1/p' | sort -u); do
        if is_among "$peer" "$PEERS"; then
            echo "$peer"
        fi
    done
}

# replace_predecessor NODES ID WAITED_SECONDS: has the best replica of that primary promoted, if one has been in sync since its start.
replace_predecessor() {
    local nodes="$1" predecessor_id="$2" waited="$3" successor
    successor=$(first_copy "$(copy_views "$(printf '%s\n' "$nodes" | replicas_of "$predecessor_id")")" synced) || return 1
    if [ "$waited" -le 0 ]; then
        say "$successor holds the data of the primary that had this address, and is asked to take over"
    fi
    if ! take_over_unelected "$successor" "$waited"; then
        change "$successor" "$PORT" follows_me 'CLUSTER FAILOVER FORCE'
    fi
}

# tend_orphans OWN_ID: true if a replica waits for a copy although it follows another id, and then has its predecessor replaced.
# It sets `orphaned_at` when it first finds such a replica.
tend_orphans() {
    local own_id="$1" peer nodes followed_id now
    for peer in $(waiting_replicas); do
        nodes=$(ask admin "$peer" "$PORT" CLUSTER NODES)
        followed_id=$(printf '%s\n' "$nodes" | grep myself,slave | cut -d ' ' -f 4)
        [ "$followed_id" != "$own_id" ] || continue
        if [ -n "$followed_id" ]; then
            now=$(seconds)
            orphaned_at=${orphaned_at:-$now}
            replace_predecessor "$nodes" "$followed_id" $((now - orphaned_at))
        fi
        return 0
    done
    return 1
}

# True when no replica of a predecessor waits for a copy, and none can come later.
has_a_place() {
    local nodes own_line
    nodes=$(me CLUSTER NODES)
    own_line=$(printf '%s\n' "$nodes" | grep myself) || return 1
    if tend_orphans "${own_line%% *}"; then
        return 1
    fi
    [ "$(how_many "$nodes")" -gt 1 ] || return 1 # it has not joined the cluster
    case $own_line in
        *myself,slave*) return 0 ;;
        *connected\ [0-9]*) return 0 ;; # It has got slots.
        *) [ "$(me CLUSTER INFO | field cluster_slots_assigned)" = 16384 ] ;;
    esac
}

# Returns when a replica is connected, or after 10 s. One client asks all that time: with TLS, new clients every second on all nodes
# of a new cluster would take the processors that its start needs.
await_replica() { reply_seconds=20 ask monitor 127.0.0.1 "$PORT" -e -r 20 -i 0.5 INFO replication | grep -q '^slave[0-9]'; }

# Runs beside the server until the delay is as declared. Convergence sets it sooner (topologies/operations/converge/cluster.py).
withhold_copies() {
    while alive; do
        case $(me CONFIG GET repl-diskless-sync-delay | tail -n 1) in
            "$NEVER_SECONDS") has_a_place && allow_copies ;;
            [0-9]*) return 0 ;;
        esac
        sleep 1
        await_replica
    done
}
