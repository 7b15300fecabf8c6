# A cluster node without slots may be blank, at the address of a primary whose volume is gone. That primary's replicas dial the address and
# would copy nothing over everything, and nobody elects them: a node whose address answers with another id is never declared failed.
# So this node delays every full sync without end, and has the best of them promoted (docs/decisions/who-may-be-primary.md).
NEVER_SECONDS=1000000 # as in topologies/health/observing/parameters.py

withholding_lines() { printf 'repl-diskless-sync yes\nrepl-diskless-sync-max-replicas 0\nrepl-diskless-sync-delay %s\n' "$NEVER_SECONDS"; }

allow_copies() {
    local diskless most delay
    diskless=$(declared_value repl-diskless-sync) most=$(declared_value repl-diskless-sync-max-replicas)
    delay=$(declared_value repl-diskless-sync-delay)
    me CONFIG SET repl-diskless-sync "${diskless:-yes}" repl-diskless-sync-max-replicas "${most:-0}" repl-diskless-sync-delay "${delay:-0}" >/dev/null
}

# The nodes of this stack that wait for a copy.
waiting_replicas() {
    local peer
    for peer in $(me INFO replication | sed -n 's/^slave[0-9]*:ip=\([^,]*\),.*/\1/p' | sort -u); do
        case " $PEERS " in *" $peer "*) echo "$peer" ;; esac
    done
}

# replace_predecessor NODES ID WAITED_SECONDS: has the best replica of that primary promoted, if one has been in sync since its start.
replace_predecessor() {
    local successor
    successor=$(first_copy "$(copy_views "$(printf '%s\n' "$1" | replicas_of "$2")")" synced) || return
    [ "$3" -gt 0 ] || say "$successor holds the data of the primary that had this address, and is asked to take over"
    take_over_unelected "$successor" "$3" || change "$successor" "$PORT" follows_me 'CLUSTER FAILOVER FORCE'
}

# True when no replica of a predecessor waits for a copy, and none can come later: this node has joined the cluster, and is a replica, or
# has got slots, or knows an owner for all of them. Sets the caller's `orphaned_at` when it first finds such a replica.
has_a_place() {
    local own line peer nodes followed
    own=$(me CLUSTER NODES)
    line=$(printf '%s\n' "$own" | grep myself) || return
    for peer in $(waiting_replicas); do
        nodes=$(ask admin "$peer" "$PORT" CLUSTER NODES)
        followed=$(printf '%s\n' "$nodes" | grep myself,slave | cut -d ' ' -f 4)
        [ "$followed" != "${line%% *}" ] || continue
        [ -z "$followed" ] || replace_predecessor "$nodes" "$followed" $(($(seconds) - ${orphaned_at:=$(seconds)}))
        return 1
    done
    [ "$(how_many "$own")" -gt 1 ] || return
    case $line in *myself,slave* | *connected\ [0-9]*) ;; *) [ "$(me CLUSTER INFO | field cluster_slots_assigned)" = 16384 ] ;; esac
}

# Runs beside the server until the delay is as declared. Convergence sets it sooner (topologies/operations/converge/cluster.py).
withhold_copies() {
    local orphaned_at=''
    while alive; do
        case $(me CONFIG GET repl-diskless-sync-delay | tail -n 1) in
            "$NEVER_SECONDS") has_a_place && allow_copies ;;
            [0-9]*) return 0 ;;
        esac
        sleep 1
    done
}
