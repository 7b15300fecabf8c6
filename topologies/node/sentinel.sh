# Gives a sentinel its settings.
LONGEST_TILT_MS=30000 LONGEST_REDIAL_MS=15000 LONGEST_PING_MS=1000 # the server's defaults
SHORTEST_REDIAL_MS=2000
SHORTEST_PING_MS=500 # it promotes no replica whose INFO is older than five such periods, and asks once a second

# What it has learnt is kept, and declared settings come last and win.
write_sentinel_conf() {
    local old="$DATA/sentinel.conf" learnt monitor
    [ ! -e "$old" ] || [ -r "$old" ] || die "cannot read $old: without it, this sentinel could vote twice in an epoch"
    learnt=$(in_present_subnet "$old" 2>/dev/null)
    monitor=$(printf '%s\n' "$learnt" | grep "^sentinel monitor $SERVICE ")
    replace "$old" "$(
        grep '^sentinel myid ' "$old" 2>/dev/null
        cat "$shared/declared.conf" || die "cannot read the declared settings"
        certificate_lines
        printf 'sentinel announce-ip %s\nsentinel announce-port %s\n' "$ADDRESS" "$SENTINEL_LINK_PORT"
        if [ -n "$monitor" ]; then
            # shellcheck disable=SC2086 # split into words on purpose
            set -- $monitor
            printf 'sentinel monitor %s %s %s %s\n' "$SERVICE" "$4" "$LINK_PORT" "$QUORUM"
            cat "$shared/service.conf" || die "cannot read the settings of $SERVICE"
            # With TLS the others have another port. A sentinel may know both.
            printf '%s\n' "$learnt" | grep -E '^sentinel (config-epoch|leader-epoch|known-replica|known-slave|known-sentinel) ' |
                sed -E -e "s/^(sentinel known-(replica|slave) [^ ]+ [^ ]+) [0-9]+/\1 $LINK_PORT/" \
                    -e "s/^(sentinel known-sentinel [^ ]+ [^ ]+) [0-9]+/\1 $SENTINEL_LINK_PORT/" | sort -u
        fi
        grep '^sentinel current-epoch ' "$old" 2>/dev/null
    )"
}

# Shortens three times that no configuration file can set.
# - A sentinel that has been stalled judges nothing for a while, which it calls TILT. Afterwards it never promotes a replica whose link
#   had been down for ten times down-after by then.
# - It replaces a silent connection only when that has a certain age. Until then it waits for TCP, which retries ever more rarely.
# - It connects at most once in a ping period. If that is as long as down-after, a new primary can count as down before it is asked.
tune_sentinel() {
    local name value tilt=$LONGEST_TILT_MS redial=$LONGEST_REDIAL_MS ping=$LONGEST_PING_MS present=''
    while read -r _ name _ value; do
        [ "$name" = down-after-milliseconds ] || continue
        [ $((5 * value)) -ge "$tilt" ] || tilt=$((5 * value))
        [ $((value / 2)) -ge "$redial" ] || redial=$((value / 2 > SHORTEST_REDIAL_MS ? value / 2 : SHORTEST_REDIAL_MS))
        [ $((value / 2)) -ge "$ping" ] || ping=$((value / 2 > SHORTEST_PING_MS ? value / 2 : SHORTEST_PING_MS))
    done < "$shared/service.conf"
    [ ! -e "$RUN/tuned" ] || read -r present < "$RUN/tuned"
    [ "$present" != "$tilt $redial $ping" ] || return 0
    [ "$(me SENTINEL DEBUG tilt-period "$tilt" min-link-reconnect-period "$redial" ping-period "$ping")" = OK ] ||
        { echo "the sentinel does not take its tilt, reconnect and ping periods" && return 1; }
    mkdir -p "$RUN" && echo "$tilt $redial $ping" > "$RUN/tuned"
}
