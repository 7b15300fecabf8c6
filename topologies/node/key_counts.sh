# A replica that lacks keys must not take over, whatever its offset says (topologies/health/observing/key_counts.py has the reasoning).
LEAST_BYTES_PER_KEY=12

# Reads INFO replication keyspace, and prints "OFFSET KEYS". The reply to DBSIZE may come first, and then counts for database 0.
read_key_count() {
    local separators name value offset='' served='' keys=0
    separators=$(printf ':\r')
    while IFS=$separators read -r name value _; do
        case $name in
            master_repl_offset) offset=$value ;;
            [0-9]*) served=$name ;;
            db[0-9]*)
                value=${value#keys=}
                value=${value%%,*}
                if [ "$name" = db0 ]; then
                    value=${served:-$value}
                fi
                keys=$((keys + value))
                ;;
        esac
    done
    [ -n "$offset" ] && echo "$offset $keys"
}

key_count_of() {
    local replica="$1"
    ask admin "$replica" "$PORT" INFO replication keyspace | read_key_count
}

title_of() {
    local node="$1"
    ask admin "$node" "$PORT" CONFIG GET proc-title-template | tail -n 1
}

is_marked_incomplete() {
    local replica="$1"
    case $(title_of "$replica") in
        *" lacks-keys:"*) return 0 ;;
        *) return 1 ;;
    esac
}

# mark_if_incomplete REPLICA REPLICA_COUNT OWN_COUNT: true if the writes between the two offsets cannot explain the difference.
mark_if_incomplete() {
    local replica="$1" replica_offset="${2% *}" replica_keys="${2#* }" own_offset="${3% *}" own_keys="${3#* }" missing title
    [ "$replica_offset" -le "$own_offset" ] || return 1
    missing=$((own_keys - replica_keys - (own_offset - replica_offset) / LEAST_BYTES_PER_KEY))
    [ "$missing" -gt 0 ] || return 1
    title=$(title_of "$replica")
    if [ -n "$title" ]; then
        ask admin "$replica" "$PORT" CONFIG SET proc-title-template "$title lacks-keys:$missing" >/dev/null
    fi
    return 0
}

# lacks_keys REPLICA: while writes continue, it misses a replica that lacks fewer keys than can be written between two requests.
lacks_keys() {
    local replica="$1" replica_count own_count
    if is_marked_incomplete "$replica"; then
        return 0
    fi
    replica_count=$(key_count_of "$replica") || return 1
    own_count=$(printf '%s\n' DBSIZE 'INFO replication keyspace' | me | read_key_count) || return 1
    mark_if_incomplete "$replica" "$replica_count" "$own_count"
}

# bar_incomplete_replicas REPLICAS: or the failover that follows a stop would promote one. `up` lifts the bar.
bar_incomplete_replicas() {
    local replicas="$1" replica
    for replica in $replicas; do
        is_marked_incomplete "$replica" || continue
        say "$replica lacks keys, and must not be promoted"
        case $TOPOLOGY in
            sentinel) ask admin "$replica" "$PORT" CONFIG SET replica-priority 0 ;;
            cluster) ask admin "$replica" "$PORT" CONFIG SET cluster-replica-no-failover yes ;;
        esac >/dev/null
    done
}
