# Relates a node's data files to the replication stream, to tell whether replaced files hold writes that the stack lacks
# (docs/decisions/kept-files.md). A history is a replication id. An append-only file does not say which offset it has reached, so the
# offset is sampled together with the size of the files. Whatever they have grown by since the last sample are further writes.
#
# HISTORIES/ID          "BYTES WRITTEN OFFSET NOISE": the size of the log; the offset when the files last changed, and at the last sample;
#                       the bytes of the stream that were no writes (pings, PUBLISH, WAIT) just before that change
# HISTORIES/ID.reached  "OFFSET exact|estimated": how much of that history the stack is known to have
# HISTORIES/ID.vouched  "BYTES CLAIMS": the size of the log at the first start after that history, and what the title said (kept_files.sh)
# HISTORIES/ID.covered  exists if the other site has all that this node has of it (standby.sh)
HISTORIES=$DATA/histories
ENDLESS=999999999999999999 # an offset that no history reaches
LOG_ONLY_BYTES=23 # a SELECT, which the log may have where the stream has none; it also covers a ping
TIMESTAMP_BYTES=34 # two annotations of aof-timestamp-enabled

# Samples. They come four times a second, so these functions start no process, and keep their state in variables.

# The sample that is being read. Only `note_sample` sets these variables, and sampler.sh reads them too.
sample_skipped=1 # 1 while the offset says nothing about the files
sample_history=''
sample_bytes=0
sample_saves='' # the number of snapshots; empty if the server writes a log
sample_first_base=''

# What `record_sample` remembers of earlier samples.
last_sample_files='' # "HISTORY BYTES SAVES"; empty if its record could not be written
last_sample_bytes=0
last_sample_offset=''
last_sample_gaps='' # by how much the offset was ahead of the log's size in the last three samples, the oldest first
last_change_offset=0
last_change_noise=0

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
            sample_first_base=${sample_first_base:-$(log_bytes "$DATA" '*.base.*')}
            sample_bytes=$((sample_bytes + sample_first_base))
            ;;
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

# Facts

# reach_of HISTORY BYTES: prints the offset up to which a log of that size has every write. False if it is not known.
reach_of() {
    local history="$1" bytes="$2" sampled_bytes sampled_offset
    read -r sampled_bytes _ sampled_offset _ 2>/dev/null < "$HISTORIES/$history" || return 1
    [ -n "$sampled_offset" ] || return 1
    [ "$sampled_bytes" -gt 0 ] || return 1 # no log was written
    echo $((sampled_offset + bytes - sampled_bytes))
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

# reach_at PEER HISTORY: prints what HISTORIES/ID.reached holds, if that node is a primary whose data continues the history.
# A server knows its present and its previous history until it ends. After a restart its title has them (`vouch_for_files`).
reach_at() {
    local peer="$1" history="$2" reply offset claims
    reply=$(printf '%s\n' 'INFO replication' 'CONFIG GET proc-title-template' | ask admin "$peer" "$PORT")
    case $reply in
        *role:master*) ;;
        *) return 0 ;;
    esac
    case $reply in
        *"master_replid:$history"*)
            offset=$(printf '%s\n' "$reply" | field master_repl_offset)
            echo "$offset exact"
            ;;
        *"master_replid2:$history"*) # That field is the first offset of the new history.
            offset=$(printf '%s\n' "$reply" | field second_repl_offset)
            echo "$((offset - 1)) exact"
            ;;
        *" continues:$history"*) echo "$ENDLESS exact" ;;
        *" continues:"*"@$history"*) # The title has "continues:OFFSET@ID,OFFSET@ID".
            claims=${reply%"@$history"*}
            echo "${claims##*[:,]} estimated"
            ;;
    esac
}

# last_commands FOLDER BYTES: prints the names of the commands that begin within that many bytes of the end of the log.
last_commands() {
    local folder="$1" bytes="$2" file
    # A command is the lines "*COUNT", "$LENGTH" and its name, followed by its arguments.
    for file in $(log_files "$folder" '*.incr.aof'); do
        tail -c "$bytes" "$file"
    done | tail -c "$bytes" | tr -d '\000\r' | sed -n '/^\*[0-9][0-9]*$/{n;n;p;}' | tr '[:lower:]' '[:upper:]'
}

# only_deletes FOLDER BYTES: true if that is all that the last bytes of the log do, as on a primary whose keys expire. No merge could
# bring it back. The command in which those bytes begin counts too.
only_deletes() {
    local folder="$1" bytes="$2" later_commands commands deletes
    later_commands=$(last_commands "$folder" $((bytes - 1)) | wc -l)
    commands=$((later_commands + 1))
    deletes=$(last_commands "$folder" $((bytes + 4096)) | tail -n "$commands" | grep -cxE 'DEL|UNLINK|HDEL|SELECT|MULTI|EXEC')
    [ "$deletes" -eq "$commands" ]
}

# Decisions

# tolerated_bytes GROWN_BYTES PRECISION NOISE: prints by how much a log may seem to be ahead of the stack, although no write is lost.
# GROWN_BYTES were written after the last sample. PRECISION is `exact` or `estimated`, as in HISTORIES/ID.reached.
tolerated_bytes() {
    local grown_bytes="$1" precision="$2" noise="$3" bytes="$LOG_ONLY_BYTES"
    # A server that dies has written its last requests to its log, but neither answered nor replicated them. They are taken to be at
    # most a 64th of what it wrote since the last sample, which under a steady load are its last 4 ms.
    if [ "$grown_bytes" -gt 0 ]; then
        bytes=$((bytes + grown_bytes / 64))
    fi
    # A primary that has restarted estimates its offset from its log, which has no pings.
    if [ "$precision" != exact ]; then
        bytes=$((bytes + noise))
    fi
    if grep -qx 'aof-timestamp-enabled yes' "$shared/declared.conf"; then
        bytes=$((bytes + TIMESTAMP_BYTES))
    fi
    echo "$bytes"
}

# verdict_on FOLDER HISTORY: prints whether the stack has the writes of those files, or nothing if that is unknown.
#   covered        It has all of them.
#   covered BYTES  It lacks only deletes.
#   lacking BYTES  It lacks other writes.
verdict_on() {
    local folder="$1" history="$2" sampled_bytes last_write sampled_offset noise reached precision grown_bytes lacking tolerated
    if [ -e "$HISTORIES/$history.covered" ]; then
        echo covered
        return
    fi
    read -r sampled_bytes last_write sampled_offset noise 2>/dev/null < "$HISTORIES/$history" || return 0
    read -r reached precision 2>/dev/null < "$HISTORIES/$history.reached" || return 0
    if [ -z "$noise" ] || [ -z "$precision" ]; then # a crash has cut a record short
        return 0
    fi

    grown_bytes=$(($(log_bytes "$folder") - sampled_bytes))
    if [ "$grown_bytes" -gt 0 ]; then
        last_write=$((sampled_offset + grown_bytes))
    fi
    lacking=$((last_write - reached))
    tolerated=$(tolerated_bytes "$grown_bytes" "$precision" "$noise")

    if [ "$lacking" -le "$tolerated" ]; then
        echo covered
    elif only_deletes "$folder" $((lacking - tolerated)); then
        echo "covered $lacking"
    else
        echo "lacking $lacking"
    fi
}

# Actions

# learn_reach HISTORY PEERS: asks them all, and writes HISTORIES/ID.reached.
# An earlier answer stays if none knows the history, because servers forget it with their next promotion.
learn_reach() {
    local history="$1" peers="$2" peer furthest
    furthest=$(
        {
            for peer in $peers; do
                reach_at "$peer" "$history" &
            done
            wait
        } | sort -nr | head -n 1
    )
    if [ -n "$furthest" ]; then
        echo "$furthest" > "$HISTORIES/$history.reached"
    fi
}
