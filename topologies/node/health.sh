#!/bin/sh
# Healthy: the server answers, loading included (a restart would only begin the load anew), and its watcher is alive.
# Docker reads this script anew for each check, so it is also how an update reaches a running node (earlier_release.sh).
# shellcheck disable=SC2034 # the scripts of load.sh read these variables
set -u
config=$1 TLS=${2:-}
scripts=${0%/*}
. "$config/node.env"
shared=${config%/*}/$KIND
# The usual check needs only these scripts, and reading the others would be a part of a node's idle cost.
for script in common sentinel forgotten watcher stale_votes; do
    # shellcheck source=/dev/null
    . "$scripts/$script.sh"
done
umask 077

# What this check starts outlives it, and so writes to the container's log.
log=/proc/1/fd/1
[ -w "$log" ] || log=/dev/null

# logged COMMAND…: without `exec`, the shell would keep copies of this check's output, which what it starts would hold open.
logged() (
    exec >> "$log" 2>&1
    "$@"
)

# For a server that was started with core dumps: its dump then holds none of its memory.
empty_dump_filters() {
    local pid
    for pid in $(server_processes); do
        echo 0 2>/dev/null > "/proc/$pid/coredump_filter"
    done
}

check_answer() {
    local answer
    answer=$(ask monitor 127.0.0.1 "$PORT" PING)
    case $answer in
        PONG | LOADING* | MASTERDOWN*) return 0 ;;
    esac
    echo "no answer to PING: ${answer:-nothing}"
    return 1
}

check_sentinel() {
    tune_sentinel || return 1
    server=$(server_processes)
    read_task watch_quorum
    if [ -n "${HOSTS:-}" ] && [ "$task_state" != running ]; then
        . "$scripts/load.sh"
        logged run_job watch_quorum
    fi
    if keeps_stale_votes; then
        logged run_job watch_stale_votes
    fi
    return 0
}

restart_watcher() {
    local reason="$1"
    . "$scripts/load.sh"
    . "$RUN/variables"
    logged say "$reason"
    logged start_watcher
}

adopt_node_without_watcher() {
    . "$scripts/load.sh"
    . "$scripts/earlier_release.sh"
    if end_earlier_loops; then
        restart_watcher "this node was started by an earlier release: starting the watcher of the current one"
    fi
    return 0
}

check_watcher() {
    . "$RUN/variables"
    read_task record_offsets # This wakes a sampler that was stopped. The watcher waits for it, and so cannot do that.
    read_task watcher
    if [ "$task_state" = dead ]; then
        restart_watcher "the watcher has died: starting it again"
        echo "the watcher had died"
        return 1
    elif [ "$task_state" = running ] && [ "${watched_with:-}" != "$(scripts_checksum)" ]; then
        . "$scripts/earlier_release.sh"
        end_earlier_watcher
        restart_watcher "the scripts have changed: starting the watcher of the current ones"
    fi
}

if [ "${CORE_DUMPS:-}" != yes ]; then
    empty_dump_filters
fi
restrict_data_folder 2>/dev/null # the start has logged why it fails
if [ -s "$shared/revocations" ] && ! has_finished watch_deadlines; then
    . "$scripts/revocation.sh"
    logged start_revocations
fi

if is_forgotten; then
    echo "the stack has forgotten this host"
    exit 1
elif ! check_answer; then
    exit 1
elif [ "$KIND" = sentinel ]; then
    check_sentinel
elif [ ! -e "$RUN/variables" ]; then
    adopt_node_without_watcher
else
    check_watcher
fi
