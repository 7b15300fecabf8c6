#!/bin/sh
# Runs beside each data node of a standby, and keeps it linked to the other site (docs/decisions/standby.md).
# usage: standby.sh NODE_DIRECTORY start | stop | fence | resume | probe
# shellcheck disable=SC2034 # the sourced scripts read these variables
set -u
config=$1 TLS=tls
. "$config/node.env"
shared=${config%/*}/$KIND
. "${0%/*}/common.sh"
. "${0%/*}/standby_choice.sh"
. "${0%/*}/standby_fence.sh"
umask 077

SITE=$DATA/site # docs/decisions/standby.md lists its files
HELD=$SITE/held.rdb
JOBS=/tmp/standby
ANSWERS=$JOBS-probe # each job has a folder of its own
PROBE_SECONDS=3
CONNECT_MS=900 # less than the second after which TCP tries again, and might reach a restarted server

# ask_other_site HOST:PORT COMMAND…
ask_other_site() {
    local host="${1%:*}" port="${1#*:}"
    shift
    REDISCLI_AUTH=$SOURCE_PASSWORD VALKEYCLI_AUTH=$SOURCE_PASSWORD timeout "$PROBE_SECONDS" "$client" --tls --cacert "$SITE/ca.crt" \
        --user backup -h "$host" -p "$port" "$@" 2>&1
}

probe_node() { ask_other_site "$1" INFO server persistence stats replication keyspace > "$ANSWERS/$1"; }

probe() {
    local address
    . "$SITE/link"
    for address in $SOURCE_NODES; do probe_node "$address" & done
    wait
}

# False while the server does not answer, or only a part of its answer can be stored: that would look like a node without keys.
look_at_self() {
    ask monitor 127.0.0.1 "$PORT" INFO server persistence replication keyspace | cat > "$ANSWERS/self" || return
    read_self
    [ -n "$role" ] || return 1
    [ "$announced" = 0 ] || { rm -f "$JOBS-follow.pid"; exit 0; } # promoted, or leaving the stack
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
    local checked=''
    read_info "$target" && checked=$run_id checked_history=$id
    [ "$(me REPLICAOF 127.0.0.1 1 | cut -c 1-2)" = OK ] && give_login &&
        probe_node "$target" && read_info "$target" && [ "$run_id" = "$checked" ] &&
        me REPLICAOF "${target%:*}" "${target#*:}" >/dev/null
    followed=$target
    if await_link; then take_login && say "following $target"; else disconnect; fi
    look_at_self
}

# A handshake has no time limit: it may wait long for a snapshot, and its connection leads to the server that was checked.
await_link() {
    local latest=$(($(now_ms) + CONNECT_MS))
    while :; do
        case $(ask monitor 127.0.0.1 "$PORT" ROLE | sed -n 4p) in
            sync | connected) return 0 ;;
            handshake) latest=0 ;;
            connecting) [ "$(now_ms)" -lt "$latest" ] || return 1 ;;
            *) return 1 ;;
        esac
        sleep 0.05
    done
}

# Writes a snapshot to HELD, which a full copy does not replace.
hold_data() {
    local saved
    disconnect
    me BGSAVE | grep -q started || return
    until saved=$(me INFO persistence) && [ "$(echo "$saved" | field rdb_bgsave_in_progress)" = 0 ]; do sleep 0.1; done
    [ "$(echo "$saved" | field rdb_last_bgsave_status)" = ok ] && ln -f "$DATA/dump.rdb" "$HELD" || return
    grep -q '^save [0-9]' "$shared/declared.conf" || rm "$DATA/dump.rdb"
}

# keep_held_data [EVIDENCE]: after a clean stop the other site has every write, so the copy needs nobody's attention.
keep_held_data() {
    local kept
    kept=$DATA/kept/$(date -u +%Y%m%dT%H%M%SZ)
    mkdir -p "$DATA/kept" && mkdir "$kept" || return
    [ "${1:-}" != clean ] || echo covered > "$kept/verdict"
    mv "$HELD" "$kept/dump.rdb" || return
    rm -rf "$DATA/pinned" # or kept_files.sh would keep the same data again
    say "the other site has begun another history: this node's data is kept in $kept"
}

# The mark tells kept_files.sh that files of this history, which it may pin until the full copy, need no second report.
leave_history() {
    hold_data && keep_held_data "$evidence" || return
    judged=kept:$source_run
    mkdir -p "$DATA/histories" && true > "$DATA/histories/$history.covered"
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
        keep) leave_history || decision=unsaved ;;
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
    local now wanted=0
    now=$(date +%s)
    [ "$link" != up ] || heard_at=$((now - silence))
    [ "$heard_at" -ge "$synced_at" ] || heard_at=$synced_at
    [ "$synced_at" -eq 0 ] || wanted=$((now > synced_at ? now - synced_at + 1 : 1))
    [ "$own_priority" = "$wanted" ] || me CONFIG SET replica-priority "$wanted" >/dev/null
    echo "$decision $judged $history $position $synced_at $heard_at" > "$SITE/state.new" && mv "$SITE/state.new" "$SITE/state"
}

# Its variables are the state that the functions above and standby_choice.sh share.
follow() {
    local judged history position synced_at heard_at # saved in `state`
    local has_login=yes checked_history='' sample='' sampled_at source_offset=0 # carried from one round to the next
    local position_before asked_at decision evidence target continues source_history source_run # of one round
    local link followed silence own_keys own_lasting own_version own_priority own_log # from `read_self`
    trap 'take_login; me CONFIG SET replica-priority 0 >/dev/null; exit' TERM
    read -r _ judged history position synced_at heard_at 2>/dev/null < "$SITE/state" || judged=- history=- position=0 synced_at=0 heard_at=0
    take_login # an earlier run may have ended during an attempt
    while [ -e "$HELD" ] && ! keep_held_data; do sleep 1; done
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

# is_running JOB: sets `pid`, and the `version` of the scripts that the job runs.
is_running() { read -r pid version 2>/dev/null < "$JOBS-$1.pid" && grep -qs standby.sh "/proc/$pid/cmdline"; }

present_version() { cat "${0%/*}"/standby*.sh | md5sum | cut -c 1-32; }

# run_once JOB: in the background, unless it runs already.
run_once() {
    local log=/proc/1/fd/1 ANSWERS="$JOBS-$1"
    is_running "$1" && return
    [ -w "$log" ] || log=/dev/null
    mkdir -p "$ANSWERS" && version=$(present_version) || return
    "$1" >> "$log" 2>&1 &
    echo "$! $version" > "$JOBS-$1.pid"
}

# The file goes first, so that `resume` does not take the job for one that was killed.
stop_following() {
    is_running follow || pid=''
    rm -f "$JOBS-follow.pid"
    [ -n "$pid" ] && kill "$pid" || return 0
    while grep -qs standby.sh "/proc/$pid/cmdline"; do sleep 0.02; done
}

case $2 in
    start)
        ! is_running follow || [ "$version" = "$(present_version)" ] || stop_following
        run_once follow
        ;;
    stop) stop_following ;;
    fence) true > "$SITE/fence" && run_once fence ;;
    resume) # after a restart, or when a job was killed
        [ ! -e "$SITE/fence" ] || run_once fence
        is_running follow || [ ! -e "$JOBS-follow.pid" ] || run_once follow
        ;;
    probe)
        mkdir -p "$ANSWERS" && probe || exit
        for address in $SOURCE_NODES; do
            grep -q ^role: "$ANSWERS/$address" || { echo "it cannot reach $address. $(head -n 1 "$ANSWERS/$address")" && exit 1; }
        done
        ;;
esac
