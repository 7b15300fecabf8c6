# Shared by the scripts of a node. No password ever becomes an argument: clients read it from their environment.
DATA=/data

say() { printf '%s start.sh[%s]: %s\n' "$(date -u +%H:%M:%S)" "$NODE" "$*"; }
die() { say "$*" >&2; exit 78; }

server_binary() { command -v redis-server || command -v valkey-server || die "the image has neither redis-server nor valkey-server"; }

client_binary() { command -v redis-cli || command -v valkey-cli || die "the image has neither redis-cli nor valkey-cli"; }

# send HOST PORT OPTION…: `reply_seconds` at most, by default 2. Not with the client's own -t: redis-cli 7.0 does not know it.
send() {
    host=$1 port=$2
    shift 2
    REDISCLI_AUTH=$password VALKEYCLI_AUTH=$password timeout "${reply_seconds:-2}" "$client" --no-auth-warning --user "$user" -h "$host" -p "$port" "$@" 2>/dev/null
}

# ask USER HOST PORT COMMAND…: one command, answer on standard output, empty when nobody answers. PORT is the one for plaintext.
# With a PORT_BASE (network.announce) each node has ports of its own, which follow from its address.
# While TLS is being switched off, some nodes no longer offer it, so plaintext is tried next.
# A command that timed out may have arrived, so it is not sent again. The `timeout` of busybox ends with 143, others with 124.
ask() {
    user=$1 to=$2 at=$3
    shift 3
    [ -z "${PORT_BASE:-}" ] || [ "$to" = 127.0.0.1 ] || at=$((PORT_BASE + ${to##*.}))
    read -r password < "$shared/$user.password"
    if [ -n "${TLS:-}" ]; then
        send "$to" $((at + ${TLS_PORT_OFFSET:-1})) --tls --cacert "$shared/ca.crt" "$@"
        case $?,$TLS_MODE in 0,* | 124,* | 143,* | *,required) return 0 ;; esac
    fi
    send "$to" "$at" "$@"
    return 0
}
# shellcheck disable=SC2153 # PORT comes from node.env
me() { ask admin 127.0.0.1 "$PORT" "$@"; }

# field NAME: the value of "NAME:value" in an INFO text on standard input.
field() {
    tr -d '\r' | while IFS=: read -r name value; do
        [ "$name" = "$1" ] && printf '%s\n' "$value" && break
    done
}

# replace FILE TEXT: writes the file completely or not at all, also when the disk is full or the power fails. With half a file the server would
# have neither its role nor its users.
replace() {
    { printf '%s\n' "$2" > "$1.new" && [ -s "$1.new" ]; } || die "cannot write $1: is the disk full?"
    sync "$1.new" 2>/dev/null || : # a custom image may have a `sync` that takes no file
    mv "$1.new" "$1" || die "cannot write $1: is the disk full?"
}

# whole_lines FILE: without the zeros and the unfinished last line that a crash may leave.
whole_lines() { { tr -d '\000' < "$1"; echo; } | sed '$d'; }

# in_present_subnet FILE: prints a server's configuration with its addresses moved to the stack's subnet, which `down` and `up` can change.
# The last part of each address stays the same. The address that the server announced shows the former subnet.
in_present_subnet() {
    former=$(sed -nE 's/^(replica-announce-ip|sentinel announce-ip) "?([0-9.]+)\.[0-9]+"?$/\2/p' "$1" | tail -n 1)
    whole_lines "$1" | sed "s/ ${former:-${ADDRESS%.*}}\./ ${ADDRESS%.*}./"
}

certificate_lines() {
    [ "$TLS_MODE" = off ] || printf 'tls-cert-file %s/tls.pem\ntls-key-file %s/tls.pem\n' "$config" "$config"
}

# The process title: the stack and node, whether it is closed for a restore (topologies/servers/closed_for_restore.py),
# and which replication history its files hold completely (kept_files.sh).
identity() {
    printf '%s redis-topologies:%s/%s' '{title} {listen-addr} {server-mode}' "$STACK" "$NODE"
    [ ! -s "$DATA/fenced" ] || printf ' closed-for-restore:%s' "$(head -n 1 "$DATA/fenced")"
    [ -z "${continues:-}" ] || printf ' continues:%s' "$continues"
}

seconds() { read -r up _ < /proc/uptime && printf '%s\n' "${up%.*}"; }

client=$(client_binary)
