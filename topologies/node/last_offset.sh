# A primary's last replication offset. After its crash, that shows which replicas were in sync (crash.sh).
LAST_OFFSET=$DATA/last-offset # "REPLICATION_ID OFFSET SECONDS", the last being for how long it has been primary with that id

# Overwrites the first line in place: a kill cannot leave the file empty, and a full disk does not matter.
record_offset() { echo "$*" 1<> "$LAST_OFFSET"; }

forget_offset() { true > "$LAST_OFFSET"; }

# False when the append-only file was written two seconds or more after the last record.
is_offset_current() {
    local recorded_at log
    recorded_at=$(date -r "$LAST_OFFSET" +%s) || return
    for log in "$DATA"/appendonlydir/*.incr.aof; do
        [ -e "$log" ] || continue
        [ "$(date -r "$log" +%s)" -le $((recorded_at + 1)) ] || return 1
    done
}
