# Writes the file of a sentinel: what it has learnt is kept, and declared settings come last and win.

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
