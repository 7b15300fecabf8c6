# Redis 7.4 and later loses hash fields when it loads a log after their first expiry has passed, although a later command in it has
# renewed or removed that expiry (topologies/data/field_renewals.py). So the server gets corrected copies of such increments.
# The pinned links stay with the originals, whose sizes the samples describe (history.sh).
# Begin to read at `correct_field_expiries`.
CORRECTED=$DATA/corrected # "NAME ORIGINAL_INODE FINGERPRINT" for each increment that the last start has replaced
CHUNK_BYTES=4194304
DEFAULT_MAX_LAG=10

# This filter (filter_server.sh) takes the declared min-replicas-max-lag and the next chunk of an increment, and returns the
# corrected text as far as it can tell. An empty chunk ends the file.
# What is truncated or damaged stays as it is.
# shellcheck disable=SC2016 # a Lua program
CORRECT_CHUNK='
local FAR_FUTURE = "35184372088832"
local ENDLESS, LONGEST_HEADER = 2^52, 1024
local declared_lag, chunk = ARGV[1], ARGV[2]

-- HINCRBY stands between two calls of this script. They move the expiry of its field into the far future, and back.
local SHIFT = [[
local far = ]] .. FAR_FUTURE .. [[

local expiry = redis.call("HPEXPIRETIME", KEYS[1], "FIELDS", 1, ARGV[1])[1]
local shifted
if ARGV[2] == "-" and expiry > far and expiry < far + far / 8 then shifted = expiry - far
elseif ARGV[2] == "+" and expiry ~= -1 and expiry < far / 8 then shifted = math.max(expiry, 1) + far
else return end
redis.call("HPEXPIREAT", KEYS[1], string.format("%d", shifted), "FIELDS", 1, ARGV[1])]]
local SHIFT_SHA = redis.sha1hex(SHIFT)

local function pack(words)
    local parts = {"*" .. #words .. "\r\n"}
    for index, word in ipairs(words) do parts[index + 1] = "$" .. #word .. "\r\n" .. word .. "\r\n" end
    return table.concat(parts)
end

-- A primary without enough replicas lets no script write, not even while it loads. A lag of 0 turns that check off.
local function set_lag(seconds) return pack({"CONFIG", "SET", "min-replicas-max-lag", seconds}) end

-- Each returns the text before the command, and the text in its place.
local corrections = {}
function corrections.HINCRBY(words)
    local function shift(direction) return pack({"EVALSHA", SHIFT_SHA, "1", words[2], words[3], direction}) end
    return set_lag("0") .. shift("+"), pack(words) .. shift("-") .. set_lag(declared_lag)
end
function corrections.CONFIG(words) -- Only an earlier correction writes it, and the declared lag may have changed since.
    return "", set_lag(words[4] == "0" and "0" or declared_lag)
end
function corrections.HPERSIST(words)
    local renewal = {"HPEXPIREAT", words[2], FAR_FUTURE}
    for index = 3, #words do renewal[index + 1] = words[index] end
    return pack(renewal), pack(words)
end
function corrections.HSETEX(words) -- FXX held, or the command would not be in the log. Options may stand before or after the fields.
    local index = 3
    while index <= #words do
        local word = words[index]:upper()
        if word == "FXX" then table.remove(words, index)
        elseif word == "FIELDS" then index = index + 2 + 2 * (tonumber(words[index + 1]) or #words)
        else index = index + 1 end
    end
    return "", pack(words)
end

local saved = redis.call("HMGET", "file", "rest", "words_left", "bytes_left", "has_script")
local text = (saved[1] or "") .. chunk
local words_left, bytes_left, has_script = tonumber(saved[2] or 0), tonumber(saved[3] or 0), saved[4] == "yes"
local output, copied, at = {}, 1, 1

-- Nothing could be parsed at that position. Unless the chunk ends there, the file is damaged, and its rest is passed on.
local function stop_at(position)
    if #text - position > LONGEST_HEADER then at, bytes_left = #text + 1, ENDLESS end
    return false
end

local function correct_command(name, count, position)
    local words = {name}
    for index = 2, count do
        local length, first = text:match("^%$(%d+)\r\n()", position)
        if not length then return stop_at(position) end
        position = first + length + 2
        if position > #text + 1 then return false end
        words[index] = text:sub(first, position - 3)
    end
    local before, replacement = corrections[name:upper()](words)
    local is_corrected = before ~= "" and text:sub(math.max(at - #before, 1), at - 1) == before -- by an earlier start
    if not is_corrected then
        output[#output + 1] = text:sub(copied, at - 1)
        if name:upper() == "HINCRBY" and not has_script then
            output[#output + 1] = pack({"SCRIPT", "LOAD", SHIFT})
            has_script = true
        end
        output[#output + 1] = before .. replacement
        copied = position
    end
    at = position
    return true
end

-- Passes one command or a part of it, so that large values need no memory. False when it needs the next chunk.
local function advance()
    if bytes_left > 0 then
        local step = math.min(bytes_left, #text + 1 - at)
        at, bytes_left = at + step, bytes_left - step
        return bytes_left == 0
    end
    if words_left > 0 then
        local length, first = text:match("^%$(%d+)\r\n()", at)
        if not length then return stop_at(at) end
        at, bytes_left, words_left = first, length + 2, words_left - 1
        return true
    end
    local count, name, after = text:match("^%*(%d+)\r\n%$%d+\r\n(%C+)\r\n()", at)
    if not count then
        after = text:match("^#%C*\r\n()", at) -- a timestamp
        if not after then return stop_at(at) end
    elseif corrections[name:upper()] and tonumber(count) >= 4 then
        return correct_command(name, tonumber(count), after)
    else
        words_left = count - 1
    end
    at = after
    return true
end

while advance() do end
if chunk == "" then at = #text + 1 end
output[#output + 1] = text:sub(copied, at - 1)
local corrected = table.concat(output)
redis.call("HSET", "file", "rest", text:sub(at), "words_left", words_left, "bytes_left", bytes_left)
redis.call("HSET", "file", "has_script", has_script and "yes" or "no")
redis.call("HINCRBY", "file", "read", #chunk)
redis.call("HINCRBY", "file", "written", #corrected)
return corrected
'

# Facts

# has_word WORDS FILE…: true if a command has one of these words. A value may match too, which only costs time.
has_word() {
    local words="$1" lines
    shift
    # shellcheck disable=SC2086 # one line for each word
    lines=$(printf '%s\r\n' $words)
    LC_ALL=C grep -qaixF -e "$lines" "$@" # busybox takes three times as long for a regular expression
}

# needs_correction INCREMENT…: a log in which no field has an expiry is read once.
needs_correction() { has_word 'HPEXPIREAT HPERSIST FXX' "$@" && has_word 'HINCRBY HPERSIST FXX' "$@"; }

fingerprint() { stat -c %i:%s:%Y "$1" 2>/dev/null; }

# Actions

# write_corrected_copy INCREMENT COPY: false unless the copy is whole.
write_corrected_copy() {
    local increment="$1" copy="$2" size lag chunk=0
    lag=$(declared_value min-replicas-max-lag)
    size=$(stat -c %s "$increment") || return 1
    ask_filter DEL file >/dev/null || return 1
    true > "$copy" || return 1
    while [ $(((chunk - 1) * CHUNK_BYTES)) -lt "$size" ]; do # the last chunk is empty
        dd if="$increment" bs="$CHUNK_BYTES" skip="$chunk" count=1 2>/dev/null |
            ask_filter -D '' -x EVAL "$CORRECT_CHUNK" 0 "${lag:-$DEFAULT_MAX_LAG}" >> "$copy" || return 1
        chunk=$((chunk + 1))
    done
    # The client does not report a write that fails.
    [ "$(ask_filter HMGET file read written | tr '\n' ' ')" = "$size $(stat -c %s "$copy") " ] || return 1
    touch -r "$increment" "$copy" || return 1 # its time is the age of this copy of the data
    sync "$copy"
}

# correct_increment INCREMENT: a kill leaves the original or the copy, and either can be loaded.
correct_increment() {
    local increment="$1" copy="$DATA/appendonlydir/temp-corrected"
    if ! write_corrected_copy "$increment" "$copy"; then
        rm -f "$copy"
        return 1
    fi
    if cmp -s "$increment" "$copy"; then
        rm "$copy"
        return
    fi
    echo "${increment##*/} $(stat -c %i "$increment") $(fingerprint "$copy")" >> "$CORRECTED" || return 1
    mv "$copy" "$increment" || return 1
    say "${increment##*/} is corrected, so that hash fields whose expiry was renewed or removed survive the load"
}

# correct_increments INCREMENT…
correct_increments() {
    local increment
    for increment; do
        correct_increment "$increment" || return 1
    done
}

# Runs when the files are pinned and the role is settled. A node that cannot correct its log starts only to copy a primary.
correct_field_expiries() {
    local increments
    if [ "$ENGINE" != redis ] || [ "$(last_append_only)" != yes ]; then
        return 0
    fi
    increments=$(log_files "$DATA" '*.incr.aof')
    # shellcheck disable=SC2086 # one argument for each file
    if [ -z "$increments" ] || ! needs_correction $increments || with_filter correct_increments $increments; then
        return 0
    fi
    if [ -z "$(primary_to_copy)" ]; then
        die "cannot write a corrected copy of the append-only file, without which hash fields with an expiry would be lost:" \
            "free up to $((10 * $(log_bytes "$DATA" '*.incr.aof'))) bytes on this node's disk"
    fi
    say "cannot write a corrected copy of the append-only file: starting without it, because this node copies its primary"
}

# Puts the pinned originals back in the place of copies to which no server has written, so that the samples apply again.
restore_original_increments() {
    local name inode copy original
    [ -e "$CORRECTED" ] || return 0
    while read -r name inode copy; do
        original=$PINNED/appendonlydir/$name
        [ "$(fingerprint "$DATA/appendonlydir/$name")" = "$copy" ] || continue
        [ "$(stat -c %i "$original" 2>/dev/null)" = "$inode" ] || continue
        if ln -f "$original" "$DATA/appendonlydir/temp-original"; then
            mv "$DATA/appendonlydir/temp-original" "$DATA/appendonlydir/$name"
        fi
    done < "$CORRECTED"
    rm -f "$CORRECTED"
}
