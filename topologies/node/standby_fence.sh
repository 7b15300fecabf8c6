# Pauses writes at the old site after a promotion that could not make it a standby. Sourced by standby.sh.
# The pause is a lease: it changes nothing there, and ends by itself if this site is lost too.
FENCE_MS=15000

is_standby_node() { grep -q '^replica_announced:0' "$ANSWERS/$1"; }

# If both sites were promoted by force, each pauses the other. The names of their connections tell which promotion was later.
is_replaced() {
    local rival
    rival=$(me CLIENT LIST | sed -n 's/.* name=promoted-at:\([0-9]*\) .* user=backup .*/\1/p' | sort -n | tail -n 1)
    [ "${rival:-0}" -gt "$promoted_at" ]
}

# Replicas are paused too, or the old site's sentinels would promote one. The connection stays open so that its name is seen.
fence_node() {
    probe_node "$1"
    grep -q ^role: "$ANSWERS/$1" && ! is_standby_node "$1" || return
    if grep -q ^role:master "$ANSWERS/$1" && is_replaced; then
        rm -f "$SITE/fence" && say "the other site was promoted after this one, so its writes are no longer paused"
    elif [ "$own_role" = master ]; then
        { printf 'CLIENT SETNAME promoted-at:%s\nCLIENT PAUSE %s WRITE\n' "$promoted_at" "$FENCE_MS"; sleep 1; } | ask_other_site "$1" >/dev/null
    fi
}

# Ends when every node of the old site is a standby node, or when the file `fence` is removed.
fence() {
    local address own_role is_needed promoted_at
    . "$SITE/link"
    while [ -e "$SITE/fence" ]; do
        . "$SITE/link"
        read -r promoted_at 2>/dev/null < "$SITE/promoted" || promoted_at=0
        own_role=$(ask monitor 127.0.0.1 "$PORT" ROLE | head -n 1) is_needed=''
        for address in $SOURCE_NODES; do fence_node "$address" & done
        sleep 0.5
        wait
        for address in $SOURCE_NODES; do is_standby_node "$address" || is_needed=yes; done
        [ -n "$is_needed" ] || rm -f "$SITE/fence"
    done
    for address in $SOURCE_NODES; do ask_other_site "$address" CLIENT UNPAUSE >/dev/null & done
    wait
}
