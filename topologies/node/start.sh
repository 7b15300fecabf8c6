#!/bin/sh
# The supervisor of one server: it settles the role, runs the server as its child, and passes the role on when the server stops or crashes.
# docs/decisions/node-supervisor.md has the states. Begin to read at the end of this file.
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
. "$scripts/filter_server.sh"
. "$scripts/field_expiry.sh"
. "$scripts/empty_stream_nodes.sh"

stopping=''       # `yes` after a signal, or after a crash of the server
has_left_stack='' # `yes` if the node had left the stack when the signal came
CANNOT_LOAD=1     # the status of a server that cannot load its data

# Before the server runs

# A core dump holds all data and passwords, and delays the failover until it is written. A kernel that pipes dumps to a program
# ignores the limit, but not the filter.
limit_core_dumps() {
    if [ "${CORE_DUMPS:-}" = yes ]; then
        ulimit -c "$(ulimit -H -c)"
    else
        ulimit -c 0 || die "cannot turn core dumps off"
        echo 0 2>/dev/null > /proc/self/coredump_filter
    fi
}

prepare_container() {
    [ -w "$DATA" ] || die "the data volume $DATA is not writable for user $(id -u); the image must own $DATA as the user that runs the server"
    umask 077
    restrict_data_folder
    mkdir -p "$RUN" || die "cannot create $RUN"
    true > "$WAITING" # only a supervisor of an earlier release has no such file
    limit_core_dumps
    note_missed_end
    stay_down_if_forgotten
    remove_leftovers
    set_aside_files_of_former_node
}

prepare_data_node() {
    restore_original_increments
    set_aside_unused_files
    repair_cluster_state
    fail_over_after_crash
    cut_zero_tail
    prune_kept_files
    pin_at_start || say "cannot link the data files into $PINNED: a full sync would replace them without keeping a copy"
    settle_role
    correct_field_expiries
    write_identity
    rm -f "$LAST_OFFSET"
    note_declared_parameters
}

# While it runs

start_sentinel_jobs() {
    await 10 tune_sentinel >/dev/null &
    if [ -n "${HOSTS:-}" ]; then
        run_job watch_quorum
    fi
    if keeps_stale_votes; then
        run_job watch_stale_votes
    fi
}

prepare_stop() {
    stop_watcher
    . "$config/node.env" # topology and peers may have changed since the start
    if may_load_modules; then
        note_modules
    fi
    if has_left; then
        has_left_stack=yes
    else
        hand_over
        rewrite_field_expiries
    fi
    review_pin_before_stop
}

on_stop() {
    is_signalled=yes
    [ -z "$stopping" ] || return 0
    stopping=yes
    if [ "$KIND" != sentinel ]; then
        prepare_stop
    fi
    kill -TERM "$server" 2>/dev/null
}

# After it has ended

# The data of a node that has left lives on in the nodes that stayed, and must not come back when the stack grows again.
empty_volume() {
    if rm -rf "${DATA:?}"/*; then
        say "left the stack; the volume is empty"
    fi
}

after_stop() {
    local status="$1"
    if [ "$status" -eq 0 ]; then
        pin_at_stop
    fi
    rm -f "$LAST_OFFSET"
    linger
    set_aside_unused_files
    if [ -n "$has_left_stack" ]; then
        empty_volume
    fi
}

after_crash() {
    local status="$1"
    stopping=yes # there is no server left to hand over
    stop_watcher
    fail_over_after_crash
    record_crash "$status"
    [ "$status" -eq "$CANNOT_LOAD" ] || return 0
    restore_original_increments
    if ! close_log_holes && ! cut_empty_stream_nodes; then
        set_aside_damaged_files
    fi
}

after_data_server() {
    local status="$1"
    if [ "$status" -eq 0 ]; then
        record_heartbeat clean
    fi
    if [ -n "$stopping" ]; then
        after_stop "$status"
    else
        after_crash "$status"
    fi
}

# The run

trap note_failed_start EXIT
prepare_container
if [ "$KIND" = sentinel ]; then
    write_sentinel_conf
    set -- "$(server_binary)" "$(begin_sentinel_run)" --sentinel
else
    server_conf=$(dated_server_conf) # it describes the files as the last run left them
    prepare_data_node
    # shellcheck disable=SC2046 # one argument for each word
    set -- "$(server_binary)" "$server_conf" $(module_arguments)
fi
remember held continues || die "cannot write to $RUN"

unset starting_shell
trap - EXIT
note_start
"$@" &
server=$!
trap on_stop TERM INT
remember server
start_revocations
if [ "$KIND" = sentinel ]; then
    start_sentinel_jobs
else
    start_watcher
fi

# A signal ends `wait` with a status of its own. The server's status is still there, even if it has ended during the trap.
while :; do
    is_signalled=''
    wait "$server"
    status=$?
    if [ -z "$is_signalled" ] || [ "$status" -le 128 ]; then
        break
    fi
done

if [ -n "$stopping" ]; then
    say "stopped with status $status"
    note_stop "$status"
else
    crashed_at=$(event_time)
fi
if [ "$KIND" = sentinel ]; then
    end_sentinel_run "$status"
else
    after_data_server "$status"
fi
if [ -n "${crashed_at:-}" ]; then # only now, because the failover must not wait for the disk
    note_crash "$crashed_at" "$status"
fi
exit "$status"
