# Finds the position in an append-only file that corresponds to a replication offset. A position counts the bytes of all its parts.
#
# The samples around the offset give a range (history.sh), which is not exact if the stream had more than writes between them. Within that
# range the content decides: the logs of a primary and its replicas have the same commands. So a node that is promoted or restarted
# shows a fingerprint of its last commands in its title (common.sh), and other nodes search their own logs for it.
#
# LOG_TAIL is "ID/OFFSET/LATER_BYTES/FINGERPRINT": a sample of that history, and how many bytes of it the log has after that sample.
# FINGERPRINT is "WORDS=HASH,WORDS=HASH" of the words before that sample; the shorter one is for logs that have only just begun.
LOG_TAIL=${RUN:-}/log-tail
SHORT_WORDS=3
LONG_WORDS=24
CONTEXT_BYTES=65536 # how far before a position its words are looked for
SEARCH_BYTES=131072 # keeps the search on the primary short
LOG_ONLY_BYTES=55   # a SELECT and two annotations of aof-timestamp-enabled, which a log may have and the stream has not

# ARGV: the fingerprint; the position of the text; the first, the expected and the last candidate; the salt followed by the text.
# It reads words as `last_words` does, and returns the expected position if that has the fingerprint, or else the only one that has it.
# shellcheck disable=SC2016 # a program in Lua
FIND_FINGERPRINT='
local start, first, expected, last = tonumber(ARGV[2]), tonumber(ARGV[3]), tonumber(ARGV[4]), tonumber(ARGV[5])
local salt, text = ARGV[6]:sub(1, 40), ARGV[6]:sub(41)
local words, matches, skipped = {}, {}, 0
local function has_fingerprint()
    local size, wanted
    for count, hash in ARGV[1]:gmatch("(%d+)=(%x+)") do
        if tonumber(count) <= #words then size, wanted = tonumber(count), hash end
    end
    return size and redis.sha1hex(salt .. table.concat(words, "", #words - size + 1)):sub(1, #wanted) == wanted
end
local from = (text:find("\n", 1, true) or #text) + 1
while true do
    local stop = text:find("\n", from, true)
    if not stop then break end
    local line = text:sub(from, stop - 1):gsub("%z", "")
    if skipped > 0 then skipped = skipped - 1
    elseif line == "SELECT\r" then skipped = 2
    elseif not line:find("^[*$#]") then
        words[#words + 1] = line:sub(1, 40) .. "\n"
        local position = start + stop
        local is_command_end = stop == #text or text:find("^[*#]", stop + 1)
        if is_command_end and position >= first and position <= last and has_fingerprint() then
            if position == expected then return position end
            matches[#matches + 1] = position
        end
    end
    from = stop + 1
end
return #matches == 1 and matches[1]'

# Facts

# log_slice FOLDER FROM TO: prints the bytes of the log between these positions.
log_slice() {
    local folder="$1" from="$2" to="$3" part size start=0 skipped
    for part in $(log_files "$folder"); do
        size=$(stat -c %s "$part") || return 1
        skipped=$((from > start ? from - start : 0))
        if [ "$skipped" -lt "$size" ] && [ "$start" -lt "$to" ]; then
            tail -c "+$((skipped + 1))" "$part" 2>/dev/null | head -c $((to - start - skipped))
        fi
        start=$((start + size))
    done
}

# context_start FOLDER POSITION: prints from where the log is read for the words before that position. The base is no part of that.
context_start() {
    local folder="$1" from=$(($2 - CONTEXT_BYTES)) base
    base=$(log_bytes "$folder" '*.base.*')
    echo $((from > base ? from : base))
}

# last_words FOLDER POSITION: prints the beginning of each of the last words before that position, without what only some logs have.
last_words() {
    local folder="$1" position="$2"
    log_slice "$folder" "$(context_start "$folder" "$position")" "$position" | tr -d '\000' |
        LC_ALL=C sed -e 1d -e '/^SELECT.$/{N;N;d;}' -e '/^[*$#]/d' | cut -b 1-40 | tail -n "$LONG_WORDS"
}

# Every user of the Docker host can read a title. Without a salt, they could test guesses of the data against it.
fingerprint_salt() { sha1sum < "$shared/monitor.password" | head -c 40; }

# fingerprint_at FOLDER POSITION: prints nothing if the log has no words before that position.
fingerprint_at() {
    local folder="$1" position="$2" words available count hash fingerprint=''
    words=$(last_words "$folder" "$position")
    [ -n "$words" ] || return 0
    available=$(printf '%s\n' "$words" | wc -l)
    for count in "$SHORT_WORDS" "$LONG_WORDS"; do
        count=$((count < available ? count : available))
        hash=$({ fingerprint_salt && printf '%s\n' "$words" | tail -n "$count"; } | sha1sum | head -c 12)
        fingerprint=${fingerprint:+$fingerprint,}$count=$hash
    done
    echo "$fingerprint"
}

# find_fingerprint FOLDER FINGERPRINT SERVER FIRST EXPECTED LAST: prints the position in that range which has it. False if that is unclear.
# A shell cannot hash thousands of positions, so that server runs the search.
find_fingerprint() {
    local folder="$1" fingerprint="$2" server="$3" first="$4" expected="$5" last="$6" start
    if [ $((last - first)) -gt "$SEARCH_BYTES" ]; then
        first=$((last - SEARCH_BYTES))
    fi
    start=$(context_start "$folder" "$first")
    { fingerprint_salt && log_slice "$folder" "$start" $((last + 1)); } |
        ask admin "$server" "$PORT" -x EVAL_RO "$FIND_FINGERPRINT" 0 "$fingerprint" "$start" "$first" "$expected" "$last" |
        grep -xE '[0-9]+'
}

# samples_around HISTORY OFFSET: prints "OFFSET BYTES" of the last sample up to that offset, and of the next one if there is one.
# It prints nothing if all samples are later.
samples_around() {
    local history="$1" wanted="$2" offset bytes before='' after=''
    samples_of "$history" | {
        while read -r offset bytes; do
            if [ "$offset" -le "$wanted" ]; then
                before="$offset $bytes"
            elif [ -z "$after" ]; then
                after="$offset $bytes"
            fi
        done
        [ -z "$before" ] || echo "$before $after"
    }
}

# locate_offset FOLDER SAMPLES OFFSET SERVER [SAMPLE_OFFSET FINGERPRINT]: prints the first and the last position at which the log may have
# had that offset, and `sampled` if there is a sample after it. False if the log was rewritten since. The last two are from a LOG_TAIL.
# SAMPLES names the record of that log in HISTORIES.
locate_offset() {
    local folder="$1" samples="$2" offset="$3" server="$4" tail_offset="${5:-}" fingerprint="${6:-}"
    local first_offset first next_offset next_bytes limit expected last found is_exact=''
    read -r first_offset first next_offset next_bytes <<EOF
$(samples_around "$samples" "$offset")
EOF
    [ -n "$first" ] || return 1
    limit=${next_bytes:-$(log_bytes "$folder")}

    if [ -n "$fingerprint" ] && [ "$first" -lt "$limit" ] && [ "$first_offset" -lt "$tail_offset" ] && [ "$tail_offset" -le "$offset" ]; then
        expected=$((first + tail_offset - first_offset))
        last=$((expected + LOG_ONLY_BYTES < limit ? expected + LOG_ONLY_BYTES : limit))
        if found=$(find_fingerprint "$folder" "$fingerprint" "$server" "$first" "$expected" "$last"); then
            first_offset=$tail_offset
            first=$found
        fi
    fi

    # If the log has grown by as much as the stream, the stream had nothing but writes.
    if [ "$offset" -eq "$first_offset" ] || [ $((limit - first)) -eq $((${next_offset:-$offset} - first_offset)) ]; then
        is_exact=yes
    fi
    expected=$((first + offset - first_offset))
    if [ -n "$is_exact" ]; then
        echo "$expected $expected ${next_offset:+sampled}"
    else
        last=$((expected + LOG_ONLY_BYTES < limit ? expected + LOG_ONLY_BYTES : limit))
        echo "$first $last ${next_offset:+sampled}"
    fi
}

# Actions

# note_log_tail HISTORY BYTES: writes LOG_TAIL for the live log, whose first BYTES belong to that history.
note_log_tail() {
    local history="$1" bytes="$2" sample sampled_bytes
    sample=$(last_sample_within "$history" "$bytes")
    sampled_bytes=${sample#* }
    [ "${sampled_bytes:-0}" -gt 0 ] || return 0
    echo "$history/${sample% *}/$((bytes - sampled_bytes))/$(fingerprint_at "$DATA" "$sampled_bytes")" > "$LOG_TAIL"
}

# publish_promotion INFO PARENT: shows in the title of a promoted node where its log left the former history.
# It changes only that word, because others add their own marks to the title.
publish_promotion() {
    local info="$1" history="${2#*@}" bytes title
    case $info in
        *role:master*) ;;
        *) return 0 ;;
    esac
    read -r bytes _ 2>/dev/null < "$HISTORIES/$history" || return 0
    note_log_tail "$history" "$bytes"
    [ -s "$LOG_TAIL" ] || return 0
    title=$(own_title | sed -E "s| log-tail:[^ ]*||; s| redis-topologies:[^ ]*|& log-tail:$(cat "$LOG_TAIL")|")
    if [ -n "$title" ]; then
        me CONFIG SET proc-title-template "$title" >/dev/null
    fi
}
