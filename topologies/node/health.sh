#!/bin/sh
# Healthy: the server answers, loading included (a restart would only begin the load anew), and its watcher is alive.
# Docker reads this script anew for each check, so it is also how an update reaches a running node (earlier_release.sh).
# shellcheck disable=SC2034 # the scripts of load.sh read these variables
set -u
config=$1 TLS=${2:-}
scripts=${0%/*}
. "$config/node.env"
shared=${config%/*}/$KIND
. "$scripts/load.sh"
umask 077

# A watcher outlives this check, so it writes to the container's log.
restart_watcher() {
    local log=/proc/1/fd/1
    [ -w "$log" ] || log=/dev/null
    . "$RUN/variables"
    { say "$1" && start_watcher; } >> "$log" 2>&1
}

# For a server that was started with core dumps: its dump then holds none of its memory.
if [ "${CORE_DUMPS:-}" != yes ]; then
    for pid in $(server_processes); do echo 0 2>/dev/null > "/proc/$pid/coredump_filter"; done
fi

answer=$(ask monitor 127.0.0.1 "$PORT" PING)
case $answer in
    PONG | LOADING* | MASTERDOWN*) ;;
    *) echo "no answer to PING: ${answer:-nothing}" && exit 1 ;;
esac
[ "$KIND" != sentinel ] || { limit_tilt; exit; }

if [ ! -e "$RUN/variables" ]; then
    . "$scripts/earlier_release.sh"
    ! end_earlier_loops || restart_watcher "this node was started by an earlier release: starting the watcher of the current one"
    exit 0
fi
task_state watcher
if [ "$state" = dead ]; then
    restart_watcher "the watcher has died: starting it again"
    echo "the watcher had died" && exit 1
fi
