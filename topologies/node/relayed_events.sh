# On several hosts, the backup agent and monitoring reach a node only at its port. They name a connection
# "events:SUBJECT:RECORD|RECORD…", and the node closes it when it has appended the records (topologies/servers/event_relay.py).
RELAY_SECONDS=30
RELAY_CALLS=$RUN/relay-calls # how often senders had called when the clients were last listed

# Prints "CLIENT_ID SUBJECT RECORDS" for each sender. Applications can name their connections too, so the user counts.
find_senders() {
    me CLIENT LIST TYPE normal | sed -nE 's/^id=([0-9]+) .* name=events:(alerts|backups):([^ ]+) .* user=(monitor|backup) .*/\1 \2 \3/p'
}

# append_records SUBJECT RECORDS
append_records() {
    local subject="$1" records="$2" record
    printf '%s\n' "$records" | tr '|' '\n' | while read -r record; do
        append_event "$subject" "$record" 2>/dev/null || return 1
    done
}

# Listing thousands of clients delays them. So a sender repeats a command that nobody else has a use for, and that INFO counts.
take_relayed_events() {
    local calls known='' client_id subject records
    calls=$(ask monitor 127.0.0.1 "$PORT" INFO commandstats | sed -n 's/^cmdstat_client|trackinginfo:calls=\([0-9]*\),.*/\1/p')
    read -r known 2>/dev/null < "$RELAY_CALLS"
    if [ "$calls" = "$known" ]; then
        return 0
    fi
    echo "$calls" > "$RELAY_CALLS"
    find_senders | while read -r client_id subject records; do
        if append_records "$subject" "$records"; then
            me CLIENT KILL ID "$client_id" >/dev/null
        fi
    done
}

# For the watcher, once a second.
review_relayed_events() {
    [ -n "${HOSTS:-}" ] || return 0
    relay_due_in=$((${relay_due_in:-$RELAY_SECONDS} - 1))
    if [ "$relay_due_in" -le 0 ]; then
        relay_due_in=$RELAY_SECONDS
        run_job take_relayed_events
    fi
}
