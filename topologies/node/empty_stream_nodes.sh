# XDEL and an exact XTRIM can leave a stream with a node that has no entries. Redis 8.8 and 8.10 save that node, and then refuse to load
# their own snapshot (redis/redis#15808). Such nodes hold no data, so they are cut out of the file after a failed start.
# Begin to read at `cut_empty_stream_nodes`.
EMPTY_NODE_ERROR='Stream listpack bad entry count'
SNAPSHOT_END_BYTES=9 # the end mark and the checksum
FIRST_WINDOW_BYTES=65536
NEXT_COPY=$DATA/temp-streams-next.rdb

# A snapshot has the number of a stream's nodes, and then each node as two strings: its id of 16 bytes, and its listpack.
# This filter takes bytes that end with a node, and returns them without it and with a lower number.
# It stores a new end for the file under `ending`. That end is padded, because the samples describe the size of the files (history.sh).
CUT_LAST_NODE='
local text = ARGV[1]
local ID_HEADER, ID_BYTES, COMPRESSED = "\16", 16, 195

-- Returns a length, and the position after it.
local function read_length(at)
    local first = text:byte(at)
    if not first then return nil end
    if first < 64 then return first, at + 1 end
    if first < 128 and at < #text then return (first - 64) * 256 + text:byte(at + 1), at + 2 end
    if first == 128 and at + 4 <= #text then return struct.unpack(">I4", text, at + 1) end
end

-- Returns the position after a listpack, which begins with the lowest byte of its size. Compression puts one byte before that.
local function after_listpack(at)
    if text:byte(at) ~= COMPRESSED then
        local size, content = read_length(at)
        return size and text:byte(content) == size % 256 and content + size
    end
    local stored_size, size_at = read_length(at + 1)
    if not stored_size then return nil end
    local size, content = read_length(size_at)
    return size and text:byte(content + 1) == size % 256 and content + stored_size
end

local node_before = {}
local at = text:find(ID_HEADER, 1, true)
while at do
    local after = after_listpack(at + 1 + ID_BYTES)
    if after then node_before[after] = at end
    at = text:find(ID_HEADER, at + 1, true)
end

local last = node_before[#text + 1]
if not last then return redis.error_reply("no node ends here") end
local first = last
while node_before[first] do first = node_before[first] end

-- The number is big-endian, and a server accepts more bytes for it than it needs.
local digit = first - 1
while text:byte(digit) == 0 do digit = digit - 1 end
local number = string.char(text:byte(digit) - 1) .. ("\255"):rep(first - 1 - digit)

-- The padding is an auxiliary field, which servers ignore. A checksum of zero is not compared.
local header = "\250\7padding\128"
local padding = #text + 1 - last - #header - 4
redis.call("SET", "ending", header .. struct.pack(">I4", padding) .. (" "):rep(padding) .. "\255" .. ("\0"):rep(8))
return text:sub(1, digit - 1) .. number .. text:sub(first, last - 1)
'

# Facts

# Prints the snapshot that the server loads, if there is one.
loaded_snapshot() {
    if [ "$(last_append_only)" = yes ]; then
        log_files "$DATA" '*.base.rdb'
    elif [ -e "$DATA/dump.rdb" ]; then
        echo "$DATA/dump.rdb"
    fi
}

# empty_node_end SNAPSHOT: prints the offset after its first empty node, or `none` if it is whole. False for any other damage.
empty_node_end() {
    local snapshot="$1" said
    if said=$("$(rdb_checker)" "$snapshot" 2>&1 < /dev/null); then
        echo none
        return 0
    fi
    printf '%s\n' "$said" | sed -n "s/^\[offset \([0-9]*\)\].*$EMPTY_NODE_ERROR.*/\1/p" | grep .
}

# bytes_between FILE START END
bytes_between() {
    local file="$1" start="$2" end="$3"
    tail -c +$((start + 1)) "$file" | head -c $((end - start))
}

# Actions

# write_cut_copy SNAPSHOT START END COPY: the filter gets the bytes between those offsets.
write_cut_copy() {
    local snapshot="$1" start="$2" end="$3" copy="$4" size
    size=$(stat -c %s "$snapshot") || return 1
    head -c "$start" "$snapshot" > "$copy" || return 1
    bytes_between "$snapshot" "$start" "$end" | ask_filter -D '' -x EVAL "$CUT_LAST_NODE" 0 >> "$copy" 2>/dev/null || return 1
    bytes_between "$snapshot" "$end" $((size - SNAPSHOT_END_BYTES)) >> "$copy" || return 1
    ask_filter -D '' GET ending >> "$copy" || return 1
    [ "$(stat -c %s "$copy")" = "$size" ] # the client does not report a write that fails
}

# cut_node SNAPSHOT END COPY: prints `empty_node_end` of the copy. The filter gets more of the file until it has the stream's beginning.
cut_node() {
    local snapshot="$1" end="$2" copy="$3" window="$FIRST_WINDOW_BYTES" start="$2"
    while [ "$start" -gt 0 ]; do
        start=$((end > window ? end - window : 0))
        if write_cut_copy "$snapshot" "$start" "$end" "$copy" && empty_node_end "$copy"; then
            return 0
        fi
        window=$((window * 8))
    done
    return 1
}

# write_without_empty_nodes SNAPSHOT END COPY: false unless the engine's own checker accepts the whole copy.
write_without_empty_nodes() {
    local snapshot="$1" end="$2" copy="$3" source="$1"
    while [ "$end" != none ]; do
        end=$(cut_node "$source" "$end" "$NEXT_COPY") || return 1
        mv "$NEXT_COPY" "$copy" || return 1
        source=$copy
    done
    touch -r "$snapshot" "$copy" || return 1 # its time is the age of this copy of the data
    sync "$copy"
}

# True if it has changed the snapshot, so that the next start may succeed.
cut_empty_stream_nodes() {
    local copy="$DATA/temp-streams.rdb" snapshot end folder
    snapshot=$(loaded_snapshot)
    [ -n "$snapshot" ] || return 1
    rdb_checker > /dev/null || return 1
    end=$(empty_node_end "$snapshot") || return 1
    [ "$end" != none ] || return 1

    if ! with_filter write_without_empty_nodes "$snapshot" "$end" "$copy"; then
        rm -f "$copy" "$NEXT_COPY"
        say "${snapshot##*/} has a stream with an empty node, which could not be cut out:" \
            "that needs $((2 * $(stat -c %s "$snapshot"))) free bytes on this node's disk, and a file without other damage"
        return 1
    fi
    folder=$(new_damaged_folder) || return 1
    replace_data_file "$snapshot" "$copy" "$folder" || return 1
    say "${snapshot##*/} had a stream with an empty node, which this server cannot load: it is cut out, and the original is in $folder"
}
