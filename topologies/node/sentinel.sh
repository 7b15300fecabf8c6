# Gives a sentinel its settings.
LONGEST_TILT_MS=30000 LONGEST_REDIAL_MS=15000 LONGEST_PING_MS=1000 # the server's defaults
SHORTEST_REDIAL_MS=2000
SHORTEST_PING_MS=500 # it promotes no replica whose INFO is older than five such periods, and asks once a second

# service_lines LEARNT: prints the service that the sentinel monitors, if it knows one. LEARNT is its last configuration.
service_lines() {
    local learnt="$1" primary
    primary=$(printf '%s\n' "$learnt" | grep -m 1 "^sentinel monitor $SERVICE " | cut -d ' ' -f 4)
    [ -n "$primary" ] || return 0
    printf 'sentinel monitor %s %s %s %s\n' "$SERVICE" "$primary" "$LINK_PORT" "$QUORUM"
    cat "$shared/service.conf" || die "cannot read the settings of $SERVICE"
    # With TLS the others have another port. A sentinel may know both.
    printf '%s\n' "$learnt" | grep -E '^sentinel (config-epoch|leader-epoch|known-replica|known-slave|known-sentinel) ' |
        sed -E -e "s/^(sentinel known-(replica|slave) [^ ]+ [^ ]+) [0-9]+/\1 $LINK_PORT/" \
            -e "s/^(sentinel known-sentinel [^ ]+ [^ ]+) [0-9]+/\1 $SENTINEL_LINK_PORT/" | sort -u
}

# What it has learnt is kept, and declared settings come last and win.
write_sentinel_conf() {
    local file="$DATA/sentinel.conf" learnt users
    if [ -e "$file" ] && [ ! -r "$file" ]; then
        die "cannot read $file: without it, this sentinel could vote twice in an epoch"
    fi
    users=$(users_at_start users.acl) || die "cannot prepare the users"
    learnt=$(in_present_subnet "$file" 2>/dev/null)
    replace "$file" "$(
        grep '^sentinel myid ' "$file" 2>/dev/null
        cat "$shared/declared.conf" || die "cannot read the declared settings"
        echo "aclfile $users"
        certificate_lines
        printf 'sentinel announce-ip %s\nsentinel announce-port %s\n' "$ADDRESS" "$SENTINEL_LINK_PORT"
        service_lines "$learnt"
        grep '^sentinel current-epoch ' "$file" 2>/dev/null
    )"
}

# Prints the path of sentinel.conf, and marks a run that only a clean stop ends. After a run without one, the path leads through a link:
# monitoring may read only INFO, which shows this path (topologies/monitoring/lasting_connection.py).
begin_sentinel_run() {
    local folder="$DATA"
    if [ -e "$RUNNING" ] && ln -sfn "$DATA" "$RUN/after-crash"; then
        folder=$RUN/after-crash
    fi
    true > "$RUNNING"
    echo "$folder/sentinel.conf"
}

end_sentinel_run() {
    local status="$1"
    if [ "$status" -eq 0 ]; then
        rm -f "$RUNNING"
    fi
}

# Shortens three times that no configuration file can set.
# - A sentinel that has been stalled judges nothing for a while, which it calls TILT. Afterwards it never promotes a replica whose link
#   had been down for ten times down-after by then.
# - It replaces a silent connection only when that has a certain age. Until then it waits for TCP, which retries ever more rarely.
# - It connects at most once in a ping period. If that is as long as down-after, a new primary can count as down before it is asked.
tune_sentinel() {
    local name down_after tilt="$LONGEST_TILT_MS" redial="$LONGEST_REDIAL_MS" ping="$LONGEST_PING_MS" half present=''
    while read -r _ name _ down_after; do
        [ "$name" = down-after-milliseconds ] || continue
        half=$((down_after / 2))
        if [ $((5 * down_after)) -lt "$tilt" ]; then
            tilt=$((5 * down_after))
        fi
        if [ "$half" -lt "$redial" ]; then
            redial=$((half > SHORTEST_REDIAL_MS ? half : SHORTEST_REDIAL_MS))
        fi
        if [ "$half" -lt "$ping" ]; then
            ping=$((half > SHORTEST_PING_MS ? half : SHORTEST_PING_MS))
        fi
    done < "$shared/service.conf"

    if [ -e "$RUN/tuned" ]; then
        read -r present < "$RUN/tuned"
    fi
    [ "$present" != "$tilt $redial $ping" ] || return 0
    if [ "$(me SENTINEL DEBUG tilt-period "$tilt" min-link-reconnect-period "$redial" ping-period "$ping")" != OK ]; then
        echo "the sentinel does not take its tilt, reconnect and ping periods"
        return 1
    fi
    mkdir -p "$RUN" && echo "$tilt $redial $ping" > "$RUN/tuned"
}
