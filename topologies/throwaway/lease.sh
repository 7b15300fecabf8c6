#!/bin/sh
# Ties the containers of a throwaway stack to the process that created it. See lease.py.
# usage: lease.sh hold             in the carrier: holds the lease until standard input closes
#        lease.sh run COMMAND...   in every other container: runs the command while the lease is held
set -u
lease=${0%/*}/lease
POLL_SECONDS=2
UNCLAIMED_POLLS=20 # the carrier starts after the first nodes, and its owner may be killed in between

if [ "$1" = hold ]; then
    echo held > "$lease"
    while read -r _; do :; done
    echo ended > "$lease"
    exit
fi
shift

state() { read -r word 2>/dev/null < "$lease" && echo "$word"; }

watch_lease() {
    polls=0
    while sleep "$POLL_SECONDS"; do
        case $(state) in
            held) polls=0 ;;
            ended) break ;;
            *) [ $((polls += 1)) -lt "$UNCLAIMED_POLLS" ] || break ;;
        esac
    done
    kill -USR1 $$
}

# The restart policy is `on-failure`, so status 0 keeps a container down.
give_up() {
    echo "the process that created this stack has ended"
    exit 0
}

[ "$(state)" != ended ] || give_up
"$@" &
child=$! stopping=''
trap give_up USR1
trap 'stopping=yes; kill -TERM "$child"' TERM INT
watch_lease &
# `wait` returns early when a trap ran.
while :; do
    wait "$child"
    status=$?
    kill -0 "$child" 2>/dev/null || break
done
# As in a real stack, a server that ends by itself is restarted, also after SHUTDOWN.
[ -n "$stopping" ] || [ "$status" -ne 0 ] || status=1
exit "$status"
