# Pauses writes at the old site after a promotion that could not make it a standby. Sourced by standby.sh.
# The pause is a lease: it changes nothing there, and ends by itself if this site is lost too.
FENCE_MS=15000

is_standby_node() { grep -q '^replica_announced:0' "$ANSWERS/$1"; }

# Replicas are paused too, or the old site's sentinels would promote one.
fence_node() {
    probe_node "$1"
    is_standby_node "$1" && return
    [ "$own_role" = master ] && grep -q ^role: "$ANSWERS/$1" || return
    ask_other_site "$1" CLIENT PAUSE "$FENCE_MS" WRITE >/dev/null
}

# Ends when every node of the old site is a standby node, or when the file `fence` is removed.
fence() {
    . "$SITE/link"
    while [ -e "$SITE/fence" ]; do
        . "$SITE/link"
        own_role=$(ask monitor 127.0.0.1 "$PORT" ROLE | head -n 1) is_needed=''
        for address in $SOURCE_NODES; do fence_node "$address" & done
        wait
        for address in $SOURCE_NODES; do is_standby_node "$address" || is_needed=yes; done
        if [ -n "$is_needed" ]; then sleep 0.5; else rm -f "$SITE/fence"; fi
    done
    for address in $SOURCE_NODES; do ask_other_site "$address" CLIENT UNPAUSE >/dev/null & done
    wait
}
