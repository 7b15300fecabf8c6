#!/bin/sh
# The supervisor of one server: it settles the role, runs the server as its child, and passes the role on when the server stops or crashes.
# docs/decisions/node-supervisor.md has the states.
# usage: start.sh NODE_DIRECTORY [tls] (holds node.env; files that nodes share are in a folder beside it; read-only)
# shellcheck disable=SC2034 # the scripts of load.sh read these variables
set -u
config=$1 TLS=${2:-}
scripts=${0%/*}
. "$config/node.env"
shared=${config%/*}/$KIND
starting_shell=$$ # see `die`
trap 'exit 78' USR1
. "$scripts/load.sh"

# A core dump holds all data and passwords, and delays the failover until it is written. A kernel that pipes dumps to a program
# ignores the limit, but not the filter.
limit_core_dumps() {
    [ "${CORE_DUMPS:-}" != yes ] || { ulimit -c "$(ulimit -H -c)"; return; }
    ulimit -c 0 || die "cannot turn core dumps off"
    echo 0 2>/dev/null > /proc/self/coredump_filter
}

prepare_data_node() {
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
}

on_stop() {
    is_signalled=yes
    [ -z "$stopping" ] || return 0
    stopping=yes
    if [ "$KIND" != sentinel ]; then
        stop_watcher
        . "$config/node.env" # topology and peers may have changed since the start
        ! may_load_modules || note_modules
        if has_left; then left=yes; else hand_over; rewrite_field_expiries; fi
        review_pin_before_stop
    fi
    kill -TERM "$server" 2>/dev/null
}

after_stop() {
    [ "$status" -ne 0 ] || pin_at_stop
    rm -f "$LAST_OFFSET"
    linger
    set_aside_unused_files
    # Its data lives on in the nodes that stayed, and must not come back when the stack grows again.
    [ -z "$left" ] || { rm -rf "${DATA:?}"/* && say "left the stack; the volume is empty"; }
}

after_crash() {
    stopping=yes # there is no server left to hand over
    stop_watcher
    fail_over_after_crash
    record_crash "$status"
    [ "$status" -ne 1 ] || close_log_holes || set_aside_damaged_files # a server that cannot load its data exits with 1
}

[ -w "$DATA" ] || die "the data volume $DATA is not writable for user $(id -u); the image must own $DATA as the user that runs the server"
umask 077
restrict_data_folder
mkdir -p "$RUN" || die "cannot create $RUN"
limit_core_dumps
stay_down_if_forgotten
remove_leftovers
set_aside_files_of_former_node
if [ "$KIND" = sentinel ]; then
    write_sentinel_conf
    set -- "$(server_binary)" "$DATA/sentinel.conf" --sentinel
else
    prepare_data_node
    # shellcheck disable=SC2046 # one argument for each word
    set -- "$(server_binary)" "$server_conf" $(module_arguments)
fi
remember held continues || die "cannot write to $RUN"

unset starting_shell
stopping='' left=''
"$@" &
server=$!
trap on_stop TERM INT
remember server
if [ "$KIND" = sentinel ]; then
    await 10 tune_sentinel >/dev/null &
    [ -z "${HOSTS:-}" ] || run_job watch_quorum
    ! keeps_stale_votes || run_job watch_stale_votes
else
    start_watcher
fi

# A signal ends `wait` with a status of its own. The server's status is still there, even if it has ended during the trap.
while :; do
    is_signalled=''
    wait "$server"
    status=$?
    if [ -z "$is_signalled" ] || [ "$status" -le 128 ]; then break; fi
done
[ -z "$stopping" ] || say "stopped with status $status"
if [ "$KIND" != sentinel ]; then
    [ "$status" -ne 0 ] || record_heartbeat clean
    if [ -n "$stopping" ]; then after_stop; else after_crash; fi
fi
exit "$status"
