#!/bin/sh
# Healthy: the server answers, loading included (a restart would only begin the load anew).
set -u
config=$1 TLS=${2:-}
. "$config/node.env"
shared=${config%/*}/$KIND
. "${0%/*}/common.sh"
answer=$(ask monitor 127.0.0.1 "$PORT" PING)
case $answer in
    PONG | LOADING* | MASTERDOWN*)
        # For a node that was started without `failover_on_crash`, or by an earlier release: only this script is read anew.
        [ ! -s "${0%/*}/last_offset.sh" ] || { . "${0%/*}/last_offset.sh" && umask 077 && start_recording_offsets; }
        exit 0
        ;;
esac
echo "no answer to PING: ${answer:-nothing}"
exit 1
