# The one clock of a serving node: a client that repeats INFO. Its samples are recorded (last_offset.sh, history.sh), show which links
# need help (links.sh), and wake the watcher. Starting a process costs more than an idle server does in a second, so nothing here starts one.
SECONDS_PER_LOGIN=30 # passwords and certificates change

# A shell reads a pipe byte by byte. So awk passes on only the lines that are used, and of those only the offset while the others stay
# the same. It passes on a sample that has no news once a second.
# shellcheck disable=SC2016 # a program for awk
CONDENSE='
BEGIN {
    FS = ":"
    count = split("loading rdb_saves aof_current_size aof_base_size aof_buffer_length role master_host master_link_status " \
        "master_sync_in_progress master_link_down_since_seconds master_replid", names, " ")
    while (count) is_used[names[count--]] = 1
}
$1 in is_used || /^(slave[0-9]|master_last_io_seconds_ago:[0-9][0-9])/ { lines = lines $0 "\n"; next }
$1 == "samples_per_second" { rate = $2; lines = state_sent = ""; print; fflush() }
$1 == "master_repl_offset" {
    state = lines
    gsub(/offset=[0-9]+,lag=[0-2]/, "", state)
    if (state != state_sent || $0 != offset_sent || ++skipped >= rate) {
        printf "%s%s\n", (state == state_sent ? "" : lines), $0
        fflush()
        state_sent = state; offset_sent = $0; skipped = 0
    }
    lines = ""
}'

# Without that option, mawk waits until its buffer is full. Other awks ignore it.
condense() { if command -v awk >/dev/null; then awk -W interactive "$CONDENSE"; else cat; fi; }

# A node without peers has no offset to record.
sample_replication() {
    # shellcheck disable=SC2034 # `send` reads it
    local reply_seconds=$((2 * SECONDS_PER_LOGIN)) rate pause began
    while sleep 0.25; do
        command . "$config/node.env"
        if [ -n "$PEERS" ]; then rate=4 pause=0.25; else rate=1 pause=1; fi
        echo "samples_per_second:$rate" || return # its reader has died
        began=$(seconds)
        ask monitor 127.0.0.1 "$PORT" -e -r $((rate * SECONDS_PER_LOGIN)) -i "$pause" INFO persistence replication
        # A command that asks for a switchover ends the login early (switchover.sh).
        if [ "$TOPOLOGY" = sentinel ] && [ $(($(seconds) - began)) -lt $((SECONDS_PER_LOGIN - 1)) ]; then
            true > "$ASKED"
            kill -WINCH "$watcher_pid"
        fi
    done
}

# Reads the lines of the samples from standard input. A sample ends with its offset, and each login begins with `samples_per_second`.
record_samples() {
    local separators name value now ticked_at='' role='' history='' term='' term_began_at=0 term_seconds=0
    separators=$(printf ':\r')
    while IFS=$separators read -r name value _; do
        case $name in
            role) role=$value ;;
            master_replid) history=$value ;;
        esac
        if [ "$name" != master_repl_offset ] && [ "$name" != samples_per_second ]; then
            note_sample "$name" "$value"
            note_link "$name" "$value"
            continue
        fi

        IFS=. read -r now _ < /proc/uptime
        if [ "$name" = master_repl_offset ] && [ -n "$PEERS" ]; then
            note_sample "$name" "$value"
            if [ "$term" != "$role $history" ]; then
                term="$role $history"
                term_began_at=$now
            fi
            term_seconds=$((now - term_began_at))
            if [ "$role" = master ]; then
                record_offset "$history" "$value" "$term_seconds"
            fi
        fi
        if [ "$name" = master_repl_offset ]; then
            tend_links "$role" "$history" "$term_seconds"
            watch_role
        fi
        if [ "$now" != "$ticked_at" ]; then
            ticked_at=$now
            tick "$role $history $link_heard $sample_bytes $sample_saves $sample_skipped"
        fi
    done
}

# tick SUMMARY: runs once a second, unless the server hangs. It wakes the watcher, and tells it whether the summary of the sample is
# another than `last_summary`. The two signals harm no other process that may have the watcher's id by now.
tick() {
    local summary="$1"
    command . "$config/node.env"
    record_heartbeat crash
    if [ "$summary" = "${last_summary:-}" ]; then
        kill -WINCH "$watcher_pid"
    else
        last_summary=$summary
        kill -URG "$watcher_pid"
    fi
}

# Through a named pipe, so that the task dies with any of its processes.
record_offsets() {
    rm -f "$RUN/samples" || return 1
    mkfifo "$RUN/samples" || return 1
    { sample_replication | condense > "$RUN/samples"; } 2>/dev/null &
    record_samples < "$RUN/samples" 2>/dev/null
    return 1
}
