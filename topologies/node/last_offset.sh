# Samples the replication offset. After a crash, a primary's last one shows which replicas were in sync (crash.sh). history.sh gets
# every sample, too.
LAST_OFFSET=$DATA/last-offset # "REPLICATION_ID OFFSET SECONDS", the last being for how long it has been primary with that id
SAMPLE_SECONDS=0.25
SAMPLES_PER_LOGIN=40 # a process for each sample would cost too much CPU time, and passwords and certificates change

sample_replication() {
    # shellcheck disable=SC2034 # `send` reads it
    local reply_seconds=60
    while sleep "$SAMPLE_SECONDS" && echo; do # the empty line ends this loop when its reader has died
        ask monitor 127.0.0.1 "$PORT" -r "$SAMPLES_PER_LOGIN" -i "$SAMPLE_SECONDS" INFO persistence replication
    done
}

# Overwrites the first line in place: a kill cannot leave the file empty, and a full disk does not matter.
record_samples() {
    local separators name value role='' history='' term='' now since=0
    separators=$(printf ':\r')
    while IFS=$separators read -r name value _; do
        note_sample "$name" "$value"
        case $name in
            role) role=$value ;;
            master_replid) history=$value ;;
            master_repl_offset)
                IFS=. read -r now _ < /proc/uptime
                [ "$term" = "$role $history" ] || term="$role $history" since=$now
                [ "$role" != master ] || echo "$history $value $((now - since))" 1<> "$LAST_OFFSET"
                ;;
        esac
    done
}

forget_offset() { true > "$LAST_OFFSET"; }

# False when the append-only file was written two seconds or more after the last record.
is_offset_current() {
    local recorded_at log
    recorded_at=$(date -r "$LAST_OFFSET" +%s) || return
    for log in "$DATA"/appendonlydir/*.incr.aof; do
        [ ! -e "$log" ] || [ "$(date -r "$log" +%s)" -le $((recorded_at + 1)) ] || return
    done
}
