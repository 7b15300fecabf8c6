# Decides whether replaced data files hold writes that the stack lacks (docs/decisions/kept-files.md). Begin to read at `verdict_on`.
# The branch is the point at which the stack's data left their history. What their log has after it is its lost end.
#
# HISTORIES/ID.reached is "OFFSET PRECISION PRIMARY [LOG_TAIL]": how much of that history this primary has. A promoted server knows
# that `exact`ly. After a restart it is `estimated` from the log, and too low by whatever the stream had besides writes since a sample.
ENDLESS=999999999999999999 # an offset that no history reaches
SHORTEST_WRITE=18 # FLUSHALL; a ping and a timestamp are shorter
SELECT_BYTES=23
MOST_DELETE_BYTES=1048576 # keeps the script on the primary short

# ARGV: commands. Returns 1 if they only delete keys and fields that this server does not have.
# shellcheck disable=SC2016 # a program in Lua
DELETES_NOTHING='
local text, from = ARGV[1], 1
local databases = {}
for number in redis.call("INFO", "keyspace"):gmatch("db(%d+):") do databases[#databases + 1] = number end
local function exists(...)
    for _, number in ipairs(databases) do
        redis.call("SELECT", number)
        if redis.call(...) > 0 then return true end
    end
end
while from <= #text do
    local count, after = text:match("^%*(%d+)\r\n()", from)
    from = after or text:match("^#[^\n]*\n()", from)
    if not from then return 0 end
    local words = {}
    for index = 1, tonumber(count or 0) do
        local size, word_start = text:match("^%$(%d+)\r\n()", from)
        if not size then return 0 end
        words[index], from = text:sub(word_start, word_start + size - 1), word_start + size + 2
    end
    local name = (words[1] or "SELECT"):upper()
    if name == "DEL" or name == "UNLINK" then
        for index = 2, #words do if exists("EXISTS", words[index]) then return 0 end end
    elseif name == "HDEL" then
        for index = 3, #words do if exists("HEXISTS", words[2], words[index]) then return 0 end end
    elseif name ~= "SELECT" and name ~= "MULTI" and name ~= "EXEC" then return 0 end
end
return 1'

# Facts

# reach_at PEER HISTORY: prints what HISTORIES/ID.reached holds, if that node is a primary whose data continues the history.
# A server knows its present and its previous history until it ends. After a restart its title has them (`vouch_for_files`).
reach_at() {
    local peer="$1" history="$2" reply offset claims reach log_tail
    reply=$(printf '%s\n' 'INFO replication' 'CONFIG GET proc-title-template' | ask admin "$peer" "$PORT")
    case $reply in
        *role:master*) ;;
        *) return 0 ;;
    esac
    case $reply in
        *"master_replid:$history"*)
            offset=$(printf '%s\n' "$reply" | field master_repl_offset)
            reach="$offset exact"
            ;;
        *"master_replid2:$history"*) # That field is the first offset of the new history.
            offset=$(printf '%s\n' "$reply" | field second_repl_offset)
            reach="$((offset - 1)) exact"
            ;;
        *" continues:$history"*) reach="$ENDLESS exact" ;;
        *" continues:"*"@$history"*) # The title has "continues:OFFSET@ID,OFFSET@ID".
            claims=${reply%"@$history"*}
            reach="${claims##*[:,]} estimated"
            ;;
        *) return 0 ;;
    esac
    log_tail=$(printf '%s\n' "$reply" | sed -n "s|.* log-tail:$history/\\([^ ]*\\).*|\\1|p")
    echo "$reach $peer${log_tail:+ $log_tail}"
}

# locate_branch FOLDER HISTORY SAMPLES: prints the range of the branch in that log, as `locate_offset` does.
locate_branch() {
    local folder="$1" history="$2" samples="$3" reached precision primary log_tail
    local tail_offset later_bytes fingerprint range first last is_sampled
    read -r reached precision primary log_tail < "$HISTORIES/$history.reached"
    IFS=/ read -r tail_offset later_bytes fingerprint <<EOF
$log_tail
EOF
    if [ "$precision" = exact ] || [ -z "$log_tail" ]; then
        locate_offset "$folder" "$samples" "$reached" "$primary" "$tail_offset" "$fingerprint"
        return
    fi

    # The primary has restarted. It knows one sample exactly, and how much its log has after that.
    range=$(locate_offset "$folder" "$samples" "$tail_offset" "$primary" "$tail_offset" "$fingerprint") || return 1
    read -r first last is_sampled <<EOF
$range
EOF
    if [ "$later_bytes" -gt 0 ] && [ -n "$fingerprint" ] && [ "$first" -eq "$(log_bytes "$folder" '*.base.*')" ]; then
        later_bytes=$((later_bytes + SELECT_BYTES)) # Only this log begins there, and a log begins with a SELECT.
    fi
    echo "$((first + later_bytes)) $((last + later_bytes)) $is_sampled"
}

# deletes_nothing FOLDER POSITION PRIMARY: true if the log from there on only deletes what the stack does not have either.
# An old primary logs such deletes for keys that expire.
deletes_nothing() {
    local folder="$1" position="$2" primary="$3" end
    end=$(log_bytes "$folder")
    [ $((end - position)) -le "$MOST_DELETE_BYTES" ] || return 1
    [ "$(log_slice "$folder" "$position" "$end" | ask admin "$primary" "$PORT" -x EVAL_RO "$DELETES_NOTHING" 0)" = 1 ]
}

# Decisions

# verdict_by_offsets LAST_WRITE REACHED: for a snapshot, and for a log that was rewritten after the branch.
verdict_by_offsets() {
    local lacking=$(($1 - $2))
    if [ "$lacking" -lt "$SHORTEST_WRITE" ]; then
        echo covered
    else
        echo "lacking $lacking"
    fi
}

# verdict_on_lost_end FOLDER HISTORY PRIMARY FIRST LAST: for a log whose branch is between these two positions.
verdict_on_lost_end() {
    local folder="$1" history="$2" primary="$3" first="$4" last="$5" end
    end=$(log_bytes "$folder")
    if [ $((end - first)) -lt "$SHORTEST_WRITE" ] || deletes_nothing "$folder" "$first" "$primary"; then
        echo covered
    elif [ "$last" -lt "$end" ]; then
        echo "lacking $((end - last)) $history $first $last"
    else
        echo "unknown $((end - first)) $history $first $end"
    fi
}

# verdict_on FOLDER HISTORY: prints whether the stack has the writes of those files, or nothing if that is unknown.
#   covered                           It has all of them.
#   lacking BYTES HISTORY FIRST LAST  It lacks the end of the log, which begins between these two positions.
#   unknown BYTES HISTORY FIRST LAST  The same, but LAST is the end of the log, so it may lack nothing.
#   lacking BYTES                     It lacks that much of the stream, and no log shows these writes.
verdict_on() {
    local folder="$1" history="$2" sampled_bytes last_write sampled_offset last_word reached precision primary
    local log_tail end range first last is_sampled
    if [ -e "$HISTORIES/$history.covered" ]; then
        echo covered
        return
    fi
    read -r sampled_bytes last_write sampled_offset last_word 2>/dev/null < "$HISTORIES/$history" || return 0
    read -r reached precision primary log_tail 2>/dev/null < "$HISTORIES/$history.reached" || return 0
    if [ -z "$last_word" ] || [ -z "$precision" ]; then # a crash has cut a record short
        return 0
    fi

    end=$(log_bytes "$folder")
    if [ "$end" -gt "$sampled_bytes" ]; then
        last_write=$((sampled_offset + end - sampled_bytes)) # or later
    elif [ "$last_write" -le "$reached" ]; then
        echo covered
        return
    fi
    if [ "$reached" = "$ENDLESS" ] || [ "$end" -eq 0 ] || ! range=$(locate_branch "$folder" "$history" "$history"); then
        verdict_by_offsets "$last_write" "$reached"
        return
    fi

    read -r first last is_sampled <<EOF
$range
EOF
    if [ "$last" -ge "$end" ] && [ -z "$is_sampled" ] && ! was_primary_in "$history"; then # a replica that was behind
        echo covered
    elif [ "$precision" != exact ] && [ -z "$log_tail" ]; then # That primary may have got more of the history since its start.
        verdict_on_lost_end "$folder" "$history" "$primary" "$first" "$end"
    else
        verdict_on_lost_end "$folder" "$history" "$primary" "$first" "$last"
    fi
}

# verdict_after_promotion FOLDER HISTORY PARENT: as `verdict_on`, for the history of a promotion that the stack has not taken over.
# PARENT is OFFSET@ID, where that history began. The branch is there, unless the stack has left that parent earlier.
verdict_after_promotion() {
    local folder="$1" samples="$2.parent" promoted_at="${3%@*}" parent="${3#*@}" reached precision primary range first last
    read -r reached precision primary _ 2>/dev/null < "$HISTORIES/$parent.reached" || return 0
    if [ "$precision" != exact ] || [ "$reached" = "$ENDLESS" ]; then # The stack may have gone on from the promotion.
        return 0
    fi
    [ -e "$folder/$MANIFEST" ] || return 0
    [ "$HISTORIES/$samples" -nt "$(log_files "$folder" '*.base.*')" ] || return 0 # the samples are of another log
    if [ "$reached" -ge "$promoted_at" ]; then
        range=$(locate_offset "$folder" "$samples" "$promoted_at" "$primary") || return 0
    else
        range=$(locate_branch "$folder" "$parent" "$samples") || return 0
    fi
    read -r first last _ <<EOF
$range
EOF
    verdict_on_lost_end "$folder" "$parent" "$primary" "$first" "$last"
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
