# A node that has not been in sync since its start may have files of any age. If it were promoted, the nodes with newer data would copy it.
# So it starts with a parameter that bars its promotion, and gets the declared value once it is in sync.
DEFAULT_PRIORITY=100

# Only a person promotes a node of a standby. Such a node is not announced, and lacks the login of its own stack or follows nobody.
is_standby() {
    [ -e "$DATA/site/link" ] && grep -qsx 'replica-announced no' "$DATA/server.conf" &&
        grep -qxE '(master|primary)user "?(nobody|backup)"?|replicaof 127.0.0.1 1' "$DATA/server.conf"
}

# The lines of server.conf that bar the promotion. A cluster elects no such replica, unless the spec has turned that check off.
promotion_bar() {
    is_standby && printf 'replica-announced no\nreplica-priority 0\n' && return
    case $TOPOLOGY in
        sentinel) echo replica-priority 0 ;;
        cluster) [ "$(declared_value cluster-replica-validity-factor)" != 0 ] || echo cluster-replica-validity-factor 10 ;;
    esac
}

# True when this node is a confirmed primary (confirm.sh), or has copied one. An unconfirmed primary may be outdated itself.
# What the primary said before the first sync (the caller's `first_view`) counts too, so that its crash right after that sync finds a successor.
is_in_sync() {
    local info primary view
    info=$(me INFO replication)
    primary=$(printf '%s\n' "$info" | field master_host)
    view=$(peer_view "${primary:-127.0.0.1}")
    case $info in
        *master_link_down_since_seconds:-1*) first_view=$view && false ;;
        *master_link_status:down*) [ "$first_view" = "primary:$primary" ] ;;
        *role:*) [ "$view" = "primary:${primary:-127.0.0.1}" ] ;;
        *) false ;;
    esac
}

# Runs beside the server; on a standby, standby.sh takes its place. It leaves a value alone that somebody has set meanwhile, as a switchover does.
allow_promotion_when_synced() {
    local polls=0 first_view='' declared
    # shellcheck disable=SC2046 # the parameter and its barring value
    set -- $(promotion_bar)
    while [ $# -gt 0 ] && alive; do
        is_standby && exec sh "$scripts/standby.sh" "$config" start
        if is_in_sync; then
            declared=$(declared_value "$1")
            case $(me CONFIG GET "$1" | tail -n 1) in
                "$2") [ "$(me CONFIG SET "$1" "${declared:-$DEFAULT_PRIORITY}")" != OK ] || return 0 ;;
                [0-9]*) return 0 ;;
            esac
        fi
        if [ $((polls += 1)) -lt 600 ]; then sleep 0.1; else sleep 1; fi
    done
}
