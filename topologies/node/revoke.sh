#!/bin/sh
# For an update that has written a new list of revocations: carries out those that are due, and has the node watch the others.
# usage: revoke.sh NODE_DIRECTORY [tls]
# shellcheck disable=SC2034 # the scripts below read these variables
set -u
config=$1 TLS=${2:-}
scripts=${0%/*}
. "$config/node.env"
shared=${config%/*}/$KIND
. "$scripts/common.sh"
. "$scripts/watcher.sh"
. "$scripts/revocation.sh"
umask 077
mkdir -p "$RUN" || die "cannot create $RUN"

log=/proc/1/fd/1
[ -w "$log" ] || log=/dev/null

revoke_now() { revoke_due "$(date +%s)"; }

end_task watch_deadlines
echo $$ > "$RUN/watch_deadlines" # or a health check would start another one meanwhile
await 30 revoke_now >> "$log"
status=$?
echo new > "$RUN/watch_deadlines"
(exec >> "$log" 2>&1 && start_revocations) # the job must not hold this script's output open
[ "$status" -eq 0 ] || die "the server does not take the commands that revoke a password"
