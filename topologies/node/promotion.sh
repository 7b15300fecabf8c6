# A node that has not been in sync since its start may have files of any age. If it were promoted, the nodes with newer data would copy it.
# So it starts with a parameter that bars its promotion, and gets the declared value once it is in sync.
DEFAULT_PRIORITY=100

# Only a person promotes a node of a standby. Such a node is not announced, and lacks the login of its own stack or follows nobody.
is_standby() {
    [ -e "$DATA/site/link" ] || return 1
    grep -qsx 'replica-announced no' "$DATA/server.conf" || return 1
    grep -qxE '(master|primary)user "?(nobody|backup)"?|replicaof 127.0.0.1 1' "$DATA/server.conf"
}

# The lines of server.conf that bar the promotion. A cluster elects no such replica, unless the spec has turned that check off.
promotion_bar() {
    if is_standby; then
        printf 'replica-announced no\nreplica-priority 0\n'
    elif [ "$TOPOLOGY" = sentinel ]; then
        echo replica-priority 0
    elif [ "$TOPOLOGY" = cluster ] && [ "$(declared_value cluster-replica-validity-factor)" = 0 ]; then
        echo cluster-replica-validity-factor 10
    fi
}

# True when this node is a confirmed primary (confirm.sh), or has copied one. An unconfirmed primary may be outdated itself.
# It saves in `view_before_sync` what the primary said before the first sync, so that its crash right after that sync finds a successor.
is_in_sync() {
    local info primary view
    info=$(me INFO replication)
    primary=$(printf '%s\n' "$info" | field master_host)
    view=$(peer_view "${primary:-127.0.0.1}")
    case $info in
        *master_link_down_since_seconds:-1*)
            view_before_sync=$view
            return 1
            ;;
        *master_link_status:down*) [ "${view_before_sync:-}" = "primary:$primary" ] ;;
        *role:*) [ "$view" = "primary:${primary:-127.0.0.1}" ] ;;
        *) return 1 ;;
    esac
}

# lift_bar PARAMETER BARRING_VALUE: false if the server does not answer.
lift_bar() {
    local parameter="$1" barring_value="$2" declared
    declared=$(declared_value "$parameter")
    case $(me CONFIG GET "$parameter" | tail -n 1) in
        "$barring_value") [ "$(me CONFIG SET "$parameter" "${declared:-$DEFAULT_PRIORITY}")" = OK ] ;;
        [0-9]*) return 0 ;; # Somebody has set another value meanwhile, as a switchover does.
        *) return 1 ;;
    esac
}

# Runs beside the server. On a standby, standby.sh takes its place.
allow_promotion_when_synced() {
    # shellcheck disable=SC2046 # one argument for each word
    set -- $(promotion_bar)
    local parameter="${1:-}" barring_value="${2:-}" polls=0
    [ -n "$parameter" ] || return 0
    while alive; do
        if is_standby; then
            exec sh "$scripts/standby.sh" "$config" start
        fi
        if is_in_sync && lift_bar "$parameter" "$barring_value"; then
            return 0
        fi
        polls=$((polls + 1))
        if [ "$polls" -lt 600 ]; then sleep 0.1; else sleep 1; fi
    done
}
