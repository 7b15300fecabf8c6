# Pauses writes at the old site after a promotion that could not make it a standby. Sourced by standby.sh.
# The pause is a lease: it changes nothing there, and ends by itself if this site is lost too.
FENCE_MS=15000

# answer_has ADDRESS START: true if a line of that node's last answer begins like that.
answer_has() {
    local address="$1" start="$2"
    grep -q "^$start" "$ANSWERS/$address"
}

is_standby_node() {
    local address="$1"
    answer_has "$address" replica_announced:0
}

is_other_site_a_standby() {
    local address
    for address in $SOURCE_NODES; do
        is_standby_node "$address" || return 1
    done
}

# If both sites were promoted by force, each pauses the other. The names of their connections tell which promotion was later.
is_other_promotion_later() {
    local promoted_at="$1" other_promoted_at
    other_promoted_at=$(me CLIENT LIST | sed -n 's/.* name=promoted-at:\([0-9]*\) .* user=backup .*/\1/p' | sort -n | tail -n 1)
    [ "${other_promoted_at:-0}" -gt "$promoted_at" ]
}

# fence_node ADDRESS OWN_ROLE PROMOTED_AT: replicas are paused too, or the old site's sentinels would promote one.
fence_node() {
    local address="$1" role="$2" promoted_at="$3"
    probe_node "$address"
    if ! answer_has "$address" role: || is_standby_node "$address"; then
        return 0
    fi
    if answer_has "$address" role:master && is_other_promotion_later "$promoted_at"; then
        rm -f "$SITE/fence" || return 1
        say "the other site was promoted after this one, so its writes are no longer paused"
    elif [ "$role" = master ]; then
        {
            printf 'CLIENT SETNAME promoted-at:%s\nCLIENT PAUSE %s WRITE\n' "$promoted_at" "$FENCE_MS"
            sleep 1 # the connection stays open, so that its name is seen
        } | ask_other_site "$address" >/dev/null
    fi
}

# Ends when every node of the old site is a standby node, or when the file `fence` is removed.
fence() {
    local address role promoted_at
    . "$SITE/link"
    while [ -e "$SITE/fence" ]; do
        . "$SITE/link"
        read -r promoted_at 2>/dev/null < "$SITE/promoted" || promoted_at=0
        role=$(ask monitor 127.0.0.1 "$PORT" ROLE | head -n 1)
        for address in $SOURCE_NODES; do
            fence_node "$address" "$role" "$promoted_at" &
        done
        sleep 0.5
        wait
        if is_other_site_a_standby; then
            rm -f "$SITE/fence"
        fi
    done
    for address in $SOURCE_NODES; do
        ask_other_site "$address" CLIENT UNPAUSE >/dev/null &
    done
    wait
}
