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
restart_watcher() {
    . "$scripts/load.sh"
    . "$RUN/variables"
    { say "$1" && start_watcher; } >> "$log" 2>&1
}

# For a server that was started with core dumps: its dump then holds none of its memory.
if [ "${CORE_DUMPS:-}" != yes ]; then
    for pid in $(server_processes); do echo 0 2>/dev/null > "/proc/$pid/coredump_filter"; done
fi

restrict_data_folder 2>/dev/null # the start has logged why it fails

! is_forgotten || { echo "the stack has forgotten this host" && exit 1; }
answer=$(ask monitor 127.0.0.1 "$PORT" PING)
case $answer in
    PONG | LOADING* | MASTERDOWN*) ;;
    *) echo "no answer to PING: ${answer:-nothing}" && exit 1 ;;
esac
if [ "$KIND" = sentinel ]; then
    tune_sentinel || exit
    server=$(server_processes)
    task_state watch_quorum
    if [ -n "${HOSTS:-}" ] && [ "$state" != running ]; then
        . "$scripts/load.sh"
        run_job watch_quorum >> "$log" 2>&1
    fi
    ! keeps_stale_votes || run_job watch_stale_votes >> "$log" 2>&1
    exit 0
fi

if [ ! -e "$RUN/variables" ]; then
    . "$scripts/load.sh"
    . "$scripts/earlier_release.sh"
    ! end_earlier_loops || restart_watcher "this node was started by an earlier release: starting the watcher of the current one"
    exit 0
fi
. "$RUN/variables"
task_state record_offsets # the watcher waits for it, and so cannot wake it
task_state watcher
if [ "$state" = dead ]; then
    restart_watcher "the watcher has died: starting it again"
    echo "the watcher had died" && exit 1
elif [ "$state" = running ] && [ "${watched_with:-}" != "$(scripts_checksum)" ]; then
    . "$scripts/earlier_release.sh"
    end_earlier_watcher
    restart_watcher "the scripts have changed: starting the watcher of the current ones"
fi
