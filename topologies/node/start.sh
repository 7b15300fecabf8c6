#!/bin/sh
# Start one server: settle its role, run it as a child, hand over before it stops or after it has crashed.
# usage: start.sh NODE_DIRECTORY [tls] (holds node.env; files that nodes share are in a folder beside it; read-only)
set -u
config=$1 TLS=${2:-}
scripts=${0%/*}
. "$config/node.env"
shared=${config%/*}/$KIND
. "$scripts/common.sh"

[ -w "$DATA" ] || die "the data volume $DATA is not writable for user $(id -u); the image must own $DATA as the user that runs the server"
umask 077

. "$scripts/data_files.sh"
remove_leftovers
set_aside_files_of_former_node
if [ "$KIND" = sentinel ]; then
    . "$scripts/sentinel.sh"
    write_sentinel_conf
    set -- "$(server_binary)" "$DATA/sentinel.conf" --sentinel
else
    . "$scripts/role.sh"
    . "$scripts/confirm.sh"
    . "$scripts/promotion.sh"
    . "$scripts/kept_files.sh"
    . "$scripts/handover.sh"
    . "$scripts/password_login.sh"
    . "$scripts/modules.sh"
    . "$scripts/last_offset.sh"
    . "$scripts/crash.sh"
    . "$scripts/standby_source.sh"
    server_conf=$(dated_server_conf)
    set_aside_unused_files
    repair_cluster_state
    fail_over_after_crash
    cut_zero_tail
    prune_kept_files
    pin_at_start || say "cannot link the data files into $PINNED: a full sync would replace them without keeping a copy"
    settle_role
    write_identity
    rm -f "$LAST_OFFSET"
    start_recording_offsets
    # shellcheck disable=SC2046 # one argument for each word
    set -- "$(server_binary)" "$server_conf" $(module_arguments)
fi

# Redis loads hash fields wrongly from commands whose expiry has passed by then (topologies/advice/field_expiry.py), but not from
# a base file. A replica needs none: it copies its primary after a start. An unfinished rewrite leaves the files as they are.
REWRITE_SECONDS=8
rewrite_field_expiries() {
    state=$(me INFO server persistence replication commandstats)
    case $state in *valkey_version:* | *aof_enabled:0* | *role:slave*) return 0 ;; esac
    printf '%s\n' "$state" | grep -qE '^cmdstat_(hp?expire(at)?|hsetex|hgetex|hpersist):' || return 0
    # shellcheck disable=SC2034 # `await` reads it
    deadline=$(($(seconds) + REWRITE_SECONDS))
    me CLIENT PAUSE $((REWRITE_SECONDS * 1000)) WRITE >/dev/null
    me BGREWRITEAOF >/dev/null
    await is_rewritten || say "the append-only file was not rewritten in $REWRITE_SECONDS s: hash fields that had an expiry may be lost"
}
is_rewritten() { ! me INFO persistence | grep -qE '^aof_rewrite_(in_progress|scheduled):1'; }

stopping='' left='' watcher='' reviewed=''
on_stop() {
    [ -z "$stopping" ] || return 0
    stopping=yes
    if [ "$KIND" != sentinel ]; then
        . "$config/node.env" # topology and peers may have changed since the start
        ! may_load_modules || note_modules
        if has_left; then left=yes; else hand_over; rewrite_field_expiries; fi
        kill "$watcher" 2>/dev/null
        ! review_pin || reviewed=yes
    fi
    kill -TERM "$server" 2>/dev/null
}
trap on_stop TERM INT

"$@" &
server=$!
if [ "$KIND" != sentinel ]; then # logins first: a primary that accepts writes lets every application in
    { [ -z "$held" ] || await_answer; allow_password_login; [ -z "$held" ] || confirm_primary; } &
    allow_promotion_when_synced &
    serve_other_site &
    watch_files &
    watcher=$!
fi
[ "$KIND" = sentinel ] || ! may_load_modules || watch_modules &
# `wait` returns early when the trap ran, so wait again until the server itself is gone.
while :; do
    wait "$server"
    status=$?
    kill -0 "$server" 2>/dev/null || break
done
if [ -n "$stopping" ]; then
    say "stopped with status $status"
    [ -z "$reviewed" ] || [ "$status" -ne 0 ] || pin_at_stop
    [ "$KIND" = sentinel ] || { rm -f "$LAST_OFFSET"; linger; set_aside_unused_files; }
elif [ "$KIND" != sentinel ]; then
    stopping=yes # there is no server left to hand over
    fail_over_after_crash
    [ "$status" -ne 1 ] || set_aside_damaged_files # a server that cannot load its data exits with 1
fi
# Its data lives on in the nodes that stayed, and must not come back when the stack grows again.
[ -z "$left" ] || { rm -rf "${DATA:?}"/* && say "left the stack; the volume is empty"; }
exit "$status"
