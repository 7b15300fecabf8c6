# Appends to the files from which `redis-topologies events` reads (docs/decisions/events.md). Commands send this script to a node too.
# A record is one line of JSON that begins with its Unix time: {"at":1767225600.25,…}
#
# Each subject has a file of its own, so that none can push out another. What exceeds a rate goes to FILE.burst: a crash loop fills
# only that, and FILE holds thirty days. A full file becomes FILE.1.
EVENTS=$DATA/events
EVENT_FILE_BYTES=524288
RECORDS_PER_HOUR=12

# is_burst FILE: true if it has had its records for this hour.
is_burst() {
    local file="$1" record at
    [ -e "$file" ] || return 1
    [ "$(tail -n "$RECORDS_PER_HOUR" "$file" | wc -l)" -eq "$RECORDS_PER_HOUR" ] || return 1
    record=$(tail -n "$RECORDS_PER_HOUR" "$file" | head -n 1)
    at=${record#*:}
    at=${at%%[!0-9]*}
    [ $(($(date +%s) - ${at:-0})) -lt 3600 ]
}

# append_event SUBJECT RECORD
append_event() {
    local file="$EVENTS/$1" record="$2"
    mkdir "$EVENTS" 2>/dev/null || [ -d "$EVENTS" ] || return 1
    if is_burst "$file"; then
        file=$file.burst
    fi
    printf '%s\n' "$record" >> "$file" || return 1
    if [ "$(wc -c < "$file")" -gt "$EVENT_FILE_BYTES" ]; then
        mv "$file" "$file.1"
    fi
}
