#!/bin/bash
# The program of a forwarder, which the override holds as text (override.py). /config is the stack's configuration volume.
# usage: forwarder.sh PORT TARGET serve|try     TARGET is `primary`, or the address of a standalone node
set -eu
port=$1 target=$2 mode=$3
TRY_SECONDS=15

# Runs as redis-cli and valkey-cli. The former service's login had all rights, so `admin` takes the place of its password.
# A command that names a user or another server runs as it is.
client() {
    local program=/usr/bin/${0##*/} given=("$@") options=() password
    while [[ ${1:-} == -* ]]; do
        case $1,${2:-} in
            -a,* | --pass,*) shift ;;
            -h,localhost | -h,127.0.0.1 | -h,"$HOSTNAME" | -h,"$FORWARDED_SERVICE") shift ;;
            -h,* | -s,* | -u,* | --user,* | --askpass,* | --cluster,*) exec "$program" "${given[@]}" ;;
            -[ptrindDX],* | --rdb,* | --eval,* | --pattern,* | --count,*) options+=("$1" "${2:-}") && shift ;;
            *) options+=("$1") ;;
        esac
        shift
    done
    password=$(< /config/data/admin.password)
    REDISCLI_AUTH=$password VALKEYCLI_AUTH=$password exec "$program" --user admin "${options[@]}" "$@"
}

install_clients() {
    local name
    for name in redis-cli valkey-cli; do
        printf '%s\n' '#!/bin/bash' "$(declare -f client)" 'client "$@"' > "/opt/clients/$name"
        chmod +x "/opt/clients/$name"
    done
}

# The configuration of the stack's endpoint, with its port for writes moved and its other ports closed.
print_endpoint() {
    sed -E -e "s|^( +bind) :6379$|\1 :$port|;t" -e 's|^( +bind) :([0-9]+)$|\1 unix@/tmp/port-\2|' /config/endpoint/haproxy.cfg
}

print_fixed_route() {
    printf '%s\n' global 'nbthread 1' 'listen redis' "bind :$port" 'timeout connect 2s' "$IDLE_CONNECTIONS" "server stack $target"
}

answers() {
    local reply
    exec 3<> "/dev/tcp/127.0.0.1/$port" && echo PING >&3 && read -r -t 3 reply <&3 && [[ $reply =~ PONG|NOAUTH ]]
}

install_clients
if [ "$target" = primary ]; then print_endpoint; else print_fixed_route; fi > /tmp/haproxy.cfg
[ "$mode" = try ] || exec haproxy -db -f /tmp/haproxy.cfg

haproxy -db -f /tmp/haproxy.cfg &
until (answers) 2> /dev/null; do
    kill -0 $! 2> /dev/null || exit 1
    [ "$SECONDS" -lt "$TRY_SECONDS" ] || { echo "no node has answered within $TRY_SECONDS s" >&2 && exit 1; }
    sleep 0.1
done
