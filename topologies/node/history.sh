# Records how far a node's data files reach in the replication stream (docs/decisions/kept-files.md). A history is a replication id.
# An append-only file does not say which offset it has reached, so the offset is sampled together with the size of the files.
# The stream also has bytes that are no writes, and that no log has: pings, PUBLISH and WAIT.
#
# HISTORIES/ID          "BYTES WRITTEN OFFSET NOISE": the size of the log; the offset when the files last changed, and at the last sample;
#                       the bytes of the stream that were no writes just before that change (newer_copy.sh)
# HISTORIES/ID.samples  the node's role, and then "OFFSET BYTES" for the samples before and after each growth of the present log
# HISTORIES/ID.parent   with ID.parent.samples, a copy of those two files of the history from which this one branched off (pinned_files.sh)
# HISTORIES/ID.reached  how much of that history the stack is known to have (lost_writes.sh)
# HISTORIES/ID.vouched  "BYTES CLAIMS": the size of the log at the first start after that history, and what the title said (start_offset.sh)
# HISTORIES/ID.covered  exists if the other site has all that this node has of it (standby.sh)
HISTORIES=$DATA/histories
MOST_SAMPLES=10000

# Samples. They come four times a second, so these functions keep their state in variables, and start no process for a sample.

# The sample that is being read. Only `note_sample` sets these variables, and sampler.sh reads them too.
sample_skipped=1 # 1 while the offset says nothing about the files
sample_history=''
sample_bytes=0
sample_saves='' # the number of snapshots; empty if the server writes a log
sample_base=0
sample_first_base=''
sample_role=''

# What `record_sample` and `list_sample` remember of earlier samples.
last_sample_files='' # "HISTORY BYTES SAVES"; empty if its record could not be written
last_sample_bytes=0
last_sample_offset=''
last_sample_gaps='' # by how much the offset was ahead of the log's size in the last three samples, the oldest first
last_change_offset=0
last_change_noise=0
listed_log='' # "HISTORY BASE" of the log that HISTORIES/ID.samples is about
listed_samples=0

# note_sample NAME VALUE: takes each line of `INFO persistence replication`.
note_sample() {
    local name="$1" value="$2"
    case $name:$value in
        loading:*) # the first line
            sample_skipped=$value
            sample_bytes=0
            ;;
        master_sync_in_progress:1 | master_link_down_since_seconds:-1) sample_skipped=1 ;;
        rdb_saves:*) sample_saves=$value ;;
        aof_current_size:* | aof_buffer_length:*)
            sample_bytes=$((sample_bytes + value))
            sample_saves=''
            ;;
        aof_base_size:0) # A server does not count the empty base that it has created at its first start. That is measured once.
            sample_base=0
            sample_first_base=${sample_first_base:-$(log_bytes "$DATA" '*.base.*')}
            sample_bytes=$((sample_bytes + sample_first_base))
            ;;
        aof_base_size:*) sample_base=$value ;;
        role:*) sample_role=$value ;;
        master_replid:*) sample_history=$value ;;
        master_repl_offset:*) # the last line
            if [ "$sample_skipped" != 1 ]; then
                record_sample "$sample_history" "$value" "$sample_bytes" "$sample_saves" 2>/dev/null
            fi
            ;;
    esac
}

# record_sample HISTORY OFFSET BYTES SAVES: writes HISTORIES/ID, unless that would stay the same.
record_sample() {
    local history="$1" offset="$2" bytes="$3" saves="$4"
    local files="$history $bytes $saves" gap=$((offset - bytes))

    # The gap also changes with a new history, and when a rewrite shrinks the log. Neither is noise.
    if [ "$history" != "${last_sample_files%% *}" ] || [ "$bytes" -lt "$last_sample_bytes" ]; then
        last_sample_gaps="$gap $gap $gap"
    fi
    if [ "$files" != "$last_sample_files" ]; then
        if [ "$bytes" -gt 0 ]; then
            list_sample "$history" "$offset" "$bytes"
        fi
        last_change_offset=$offset
        last_change_noise=$((gap - ${last_sample_gaps%% *}))
    fi
    if [ "$last_change_noise" -lt 0 ]; then
        last_change_noise=0
    fi

    if [ "$files" != "$last_sample_files" ] || [ "$offset" != "$last_sample_offset" ]; then
        # The line is padded and overwritten in place, so that a kill cannot leave the file empty.
        if ! printf '%-80s\n' "$bytes $last_change_offset $offset $last_change_noise" 1<> "$HISTORIES/$history"; then
            files=''
        fi
    fi
    last_sample_files=$files
    last_sample_bytes=$bytes
    last_sample_offset=$offset
    last_sample_gaps="${last_sample_gaps#* } $gap"
}

# list_sample HISTORY OFFSET BYTES: adds a sample of a log that has changed to HISTORIES/ID.samples.
# A full list loses every second line, so that it always reaches back to the beginning of the log.
list_sample() {
    local history="$1" offset="$2" bytes="$3"
    local list="$HISTORIES/$history.samples"

    if [ "$history $sample_base" != "$listed_log" ] || [ "$bytes" -lt "$last_sample_bytes" ]; then # another log
        echo "$sample_role" > "$list" || return 0
        listed_log="$history $sample_base"
        listed_samples=0
    elif [ "$last_sample_offset" != "$last_change_offset" ]; then
        echo "$last_sample_offset $last_sample_bytes" >> "$list"
        listed_samples=$((listed_samples + 1))
    fi
    echo "$offset $bytes" >> "$list"
    listed_samples=$((listed_samples + 1))

    if [ "$listed_samples" -ge "$MOST_SAMPLES" ]; then
        sed -e '1b' -e 'n;d' "$list" > "$list.new" && mv "$list.new" "$list"
        listed_samples=$((listed_samples / 2))
    fi
}

# Facts

was_primary_in() {
    local history="$1"
    grep -qsx master "$HISTORIES/$history.samples"
}

# samples_of HISTORY: prints "OFFSET BYTES" of each known sample, the oldest first. A crash or a full disk may have damaged a line.
samples_of() {
    local history="$1" bytes written offset last_word
    read -r bytes written offset last_word 2>/dev/null < "$HISTORIES/$history" || return 0
    [ -n "$last_word" ] || return 0
    if [ -s "$HISTORIES/$history.samples" ] && [ "$offset" -gt 0 ]; then
        whole_lines "$HISTORIES/$history.samples" | grep -xE '[0-9]{1,18} [0-9]{1,18}'
    fi
    printf '%s\n' "$written $bytes" "$offset $bytes"
}

# last_sample_within HISTORY BYTES: prints "OFFSET BYTES" of the last sample that a log of that size still has, or nothing.
last_sample_within() {
    local history="$1" size="$2" offset bytes
    if read -r bytes _ offset _ 2>/dev/null < "$HISTORIES/$history" && [ -n "$offset" ] && [ "$bytes" -le "$size" ]; then
        echo "$offset $bytes"
        return
    fi
    samples_of "$history" | while read -r offset bytes; do
        if [ "$bytes" -le "$size" ]; then
            echo "$offset $bytes"
        fi
    done | tail -n 1
}

# reach_of HISTORY BYTES: prints the offset up to which a log of that size has every write. False if it is not known.
reach_of() {
    local history="$1" bytes="$2" sampled_bytes written last_offset sample
    read -r sampled_bytes written last_offset _ 2>/dev/null < "$HISTORIES/$history" || return 1
    [ -n "$last_offset" ] || return 1
    [ "$sampled_bytes" -gt 0 ] || return 1 # no log was written
    sample=$(last_sample_within "$history" "$bytes")
    sample=${sample:-$written $sampled_bytes} # A power cut has left the log shorter than at any sample.
    echo $((${sample% *} + bytes - ${sample#* }))
}

# Prints the history of the last sample, or nothing if the volume has no record.
latest_history() {
    # shellcheck disable=SC2010 # the names are ids
    ls -t "$HISTORIES" 2>/dev/null | grep -vF . | head -n 1
}

# Prints the history in which the server was sampled after its log was last replaced, by a full sync or a rewrite. False if it was not.
history_of_log() {
    local latest sampled_at folder_changed_at
    latest=$(latest_history)
    if [ -z "$latest" ] || [ ! -e "$DATA/$MANIFEST" ]; then
        return 1
    fi
    [ "$HISTORIES/$latest" -nt "$DATA/$MANIFEST" ] || return 1
    # A copy that somebody has put there may have old dates, but the change time of its folder is new.
    folder_changed_at=$(stat -c %Z "$DATA/appendonlydir")
    sampled_at=$(stat -c %Y "$HISTORIES/$latest")
    [ "$folder_changed_at" -le $((sampled_at + 1)) ] || return 1
    echo "$latest"
}
