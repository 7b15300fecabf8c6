#!/bin/sh
# Runs beside each data node of a standby, and keeps it linked to the other site (docs/decisions/standby.md).
# usage: standby.sh NODE_DIRECTORY start | stop | probe | fence
set -u
# shellcheck disable=SC2034 # common.sh reads it
config=$1 TLS=tls
. "$config/node.env"
shared=${config%/*}/$KIND
. "${0%/*}/common.sh"
. "${0%/*}/standby_choice.sh"
. "${0%/*}/standby_fence.sh"
umask 077

SITE=$DATA/site # topologies/standby/site.py writes `link`, `ca.crt`, `accept` and `fence`, and reads `state`
HELD=$SITE/held.rdb
PROBE_SECONDS=3
CONNECT_CENTISECONDS=90 # less than the second after which TCP tries again, and might reach a restarted server

# ask_other_site HOST:PORT COMMAND…
ask_other_site() {
    host=${1%:*} port=${1#*:}
    shift
    REDISCLI_AUTH=$SOURCE_PASSWORD VALKEYCLI_AUTH=$SOURCE_PASSWORD timeout "$PROBE_SECONDS" "$client" --tls --cacert "$SITE/ca.crt" \
        --user backup -h "$host" -p "$port" "$@" 2>&1
}

probe_node() { ask_other_site "$1" INFO server persistence replication keyspace > "$ANSWERS/$1"; }

probe() {
    . "$SITE/link"
    for address in $SOURCE_NODES; do probe_node "$address" & done
    wait
}

# False while the server does not answer.
look_at_self() {
    ask monitor 127.0.0.1 "$PORT" INFO server persistence replication keyspace > "$ANSWERS/self"
    read_self
    [ -n "$role" ] || return 1
    [ "$announced" = 0 ] || exit 0 # promoted, or leaving the stack
}

# A replica reconnects by itself, and copies whatever it finds. So it has the login only while it opens a link that was checked.
give_login() {
    has_login=yes
    printf %s "$SOURCE_PASSWORD" |
        me -x CONFIG SET replica-announce-ip "standby.$STACK" tls-ca-cert-file "$SITE/ca.crt" masteruser backup masterauth | grep -qx OK
}

take_login() {
    [ -n "$has_login" ] || return 0
    [ "$(me CONFIG SET tls-ca-cert-file "$shared/ca.crt" masteruser nobody masterauth nothing)" != OK ] || has_login=''
}

disconnect() {
    take_login
    [ "$followed" = 127.0.0.1:1 ] || me REPLICAOF 127.0.0.1 1 >/dev/null
}

# One attempt, right after a last look at the target: it may have died since the probe, and be restarting with other data.
connect() {
    read_info "$target" && checked=$run_id checked_history=$id
    [ "$(me REPLICAOF 127.0.0.1 1 | cut -c 1-2)" = OK ] && give_login &&
        probe_node "$target" && read_info "$target" && [ "$run_id" = "$checked" ] &&
        me REPLICAOF "${target%:*}" "${target#*:}" >/dev/null
    followed=$target
    if await_link; then take_login && say "following $target"; else disconnect; fi
    look_at_self
}

centiseconds() { read -r up _ < /proc/uptime && echo $((${up%.*} * 100 + 1${up#*.} - 100)); }

# A handshake has no time limit: it may wait long for a snapshot, and its connection leads to the server that was checked.
await_link() {
    latest=$(($(centiseconds) + CONNECT_CENTISECONDS))
    while :; do
        case $(ask monitor 127.0.0.1 "$PORT" ROLE | sed -n 4p) in
            sync | connected) return 0 ;;
            handshake) latest=0 ;;
            connecting) [ "$(centiseconds)" -lt "$latest" ] || return 1 ;;
            *) return 1 ;;
        esac
        sleep 0.05
    done
}

# Writes a snapshot to HELD, which a full copy does not replace.
hold_data() {
    disconnect
    me BGSAVE | grep -q started || return
    until saved=$(me INFO persistence) && [ "$(echo "$saved" | field rdb_bgsave_in_progress)" = 0 ]; do sleep 0.1; done
    [ "$(echo "$saved" | field rdb_last_bgsave_status)" = ok ] && ln -f "$DATA/dump.rdb" "$HELD" || return
    grep -q '^save [0-9]' "$shared/declared.conf" || rm "$DATA/dump.rdb"
}

keep_held_data() {
    kept=$DATA/kept/$(date -u +%Y%m%dT%H%M%SZ)
    mkdir -p "$kept" && mv "$HELD" "$kept/dump.rdb" || return
    rm -rf "$DATA/pinned" # or kept_files.sh would keep the same data again
    say "the other site may lack writes that this node had: kept in $kept"
}

# The target can change its data between the last check and the connection. So the data is on disk before every attempt:
# kept_files.sh holds an append-only file, and a node without one saves a snapshot.
needs_snapshot() { [ -n "$continues" ] && [ -z "$own_log" ] && [ "$own_keys" -gt 0 ] && [ ! -e "$HELD" ]; }

# Deletes that snapshot if the link has brought the history that was checked, and keeps it otherwise.
release_held_data() {
    [ -e "$HELD" ] && [ "$link" = up ] || return 0
    if [ "$history" = "$checked_history" ]; then rm "$HELD"; else keep_held_data; fi
}

act() {
    case $decision in
        stay)
            take_login
            [ "$link,$history" != "up,$source_history" ] || judged=-
            ;;
        connect) if ! needs_snapshot || hold_data; then connect; else decision=unsaved; fi ;;
        keep) if hold_data && keep_held_data; then judged=kept:$source_run; else decision=unsaved; fi ;;
        older) judged=older && disconnect ;;
        *) disconnect ;;
    esac
    release_held_data
}

# The node has every write until `synced_at`, because it has passed the offset that the other site's primary had then.
measure_lag() {
    [ "$history" = "$source_history" ] || { sample='' && return; }
    if [ "$position" -ge "$source_offset" ]; then
        synced_at=$asked_at sample=''
    elif [ -z "$sample" ] || [ "$position" -ge "$sample" ]; then
        [ -z "$sample" ] || synced_at=$sampled_at
        sample=$source_offset sampled_at=$asked_at
    fi
}

# Monitoring may read INFO only, so the priority carries the lag: its seconds plus one, or 0 for unknown.
publish() {
    now=$(date +%s) wanted=0
    [ "$link" != up ] || heard_at=$((now - silence))
    [ "$heard_at" -ge "$synced_at" ] || heard_at=$synced_at
    [ "$synced_at" -eq 0 ] || wanted=$((now > synced_at ? now - synced_at + 1 : 1))
    [ "$own_priority" = "$wanted" ] || me CONFIG SET replica-priority "$wanted" >/dev/null
    echo "$decision $judged $history $position $synced_at $heard_at" > "$SITE/state.new" && mv "$SITE/state.new" "$SITE/state"
}

follow() {
    has_login=yes sample='' checked_history=''
    [ ! -e "$HELD" ] || keep_held_data # an earlier run ended during an attempt
    trap 'take_login; me CONFIG SET replica-priority 0 >/dev/null; exit' TERM
    read -r _ judged history position synced_at heard_at 2>/dev/null < "$SITE/state" || judged=- history=- position=0 synced_at=0 heard_at=0
    while :; do
        if look_at_self && position_before=$position && asked_at=$(date +%s) && probe && look_at_self; then
            if [ -e "$SITE/accept" ] && rm "$SITE/accept"; then judged=accepted; fi
            decide
            act
            measure_lag
            publish
            [ "$decision" != keep ] || continue
        fi
        sleep 1 &
        wait # unlike `sleep`, a signal ends it
    done
}

is_running() { read -r pid 2>/dev/null < "/tmp/standby-$1.pid" && grep -qs standby.sh "/proc/$pid/cmdline"; }

# run_once FUNCTION: in the background, unless it runs already.
run_once() {
    is_running "$1" && return
    [ -w /proc/1/fd/1 ] && log=/proc/1/fd/1 || log=/dev/null
    "$1" >> "$log" 2>&1 &
    echo $! > "/tmp/standby-$1.pid"
}

ANSWERS=/tmp/standby-$2
mkdir -p "$ANSWERS"
case $2 in
    start) run_once follow ;;
    fence) true > "$SITE/fence" && run_once fence ;;
    stop)
        ! is_running follow || kill "$pid"
        while is_running follow; do sleep 0.02; done
        ;;
    probe)
        probe
        for address in $SOURCE_NODES; do
            grep -q ^role: "$ANSWERS/$address" || { echo "it cannot reach $address. $(head -n 1 "$ANSWERS/$address")" && exit 1; }
        done
        ;;
esac
