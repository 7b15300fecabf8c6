# After a partial write to a full disk, a server truncates its append-only file but keeps its position in it. Its next write then leaves a
# hole of zeros, and the file cannot be loaded any more. The server does not count that hole, and a rewrite from its memory removes it.
# If the server ends before that, the hole is cut out of the file. No write is missing there, because the server has repeated the partial one.

# While the server runs

# is_command_end BYTES: false if the log has that many bytes, and no command ends there.
is_command_end() {
    local position="$1" part size
    for part in $(log_files "$DATA"); do
        size=$(stat -c %s "$part" 2>/dev/null) || return 0
        if [ "$position" -lt "$size" ]; then
            is_command_end_in "$part" "$position"
            return
        fi
        position=$((position - size))
    done
    return 0
}

# is_command_end_in FILE OFFSET: also true at the beginning of the file.
is_command_end_in() {
    local file="$1" offset="$2"
    [ "$offset" -ge 2 ] || return 0
    # A command ends with CR and LF. The next one begins with an asterisk, and a timestamp with a number sign.
    case $(dd if="$file" bs=1 skip=$((offset - 2)) count=3 2>/dev/null | tr '\000\r\n' 0RN) in
        '' | 'RN*' | 'RN#') return 0 ;;
        *) return 1 ;;
    esac
}

# Prints `found` or `none`, and nothing while the server's count of its log cannot be compared with the files.
look_for_hole() {
    local bytes info counted
    bytes=$(log_bytes "$DATA")
    info=$(ask monitor 127.0.0.1 "$PORT" INFO persistence)
    case $info in
        *aof_last_write_status:err*) # The hole comes with the next write that succeeds.
            echo none
            return 0
            ;;
        *aof_enabled:1*aof_rewrite_in_progress:0*aof_rewrite_scheduled:0*aof_current_size:*) ;;
        *) return 0 ;;
    esac
    counted=$(printf '%s\n' "$info" | field aof_current_size)
    case $info in
        *aof_base_size:0*) counted=$((counted + $(log_bytes "$DATA" '*.base.*'))) ;; # see `note_sample`
    esac

    if [ "$bytes" -gt "$counted" ]; then
        echo found
    elif ! is_command_end "$counted"; then # A busy server has outgrown the hole before it answered.
        echo found
    else
        echo none
    fi
}

has_room_for_rewrite() { [ "$(free_kilobytes)" -gt $(($(log_bytes "$DATA") / 1024)) ]; }

# Asks for one rewrite for each hole, when the disk has room for it.
# It sets `log_hole`, which is `found` until then, and `rewritten` until a look finds none.
rewrite_log_with_hole() {
    local look
    if [ ! -e "$DATA/$MANIFEST" ] || is_being_restored; then
        return 0
    fi
    look=$(look_for_hole)
    if [ "$look" = none ]; then
        log_hole=''
    fi
    if [ "$look" != found ] || [ "${log_hole:-}" = rewritten ]; then
        return 0
    fi

    log_hole=found
    [ "$(look_for_hole)" = found ] || return 0 # a rewrite may have ended during the first look
    if has_room_for_rewrite && me BGREWRITEAOF | grep -q '^Background'; then
        log_hole=rewritten
        say "a full disk has left a hole in the append-only file: rewriting it"
    fi
}

# After a failed start

# zeros_at FILE OFFSET: prints how many zeros stand there before another byte. False if there are none, or nothing follows them.
zeros_at() {
    local file="$1" offset="$2" first_other
    # `cmp -l` prints a line for each byte that differs, which begins with its number, counted from 1.
    first_other=$(tail -c +$((offset + 1)) "$file" | cmp -l - /dev/zero 2>/dev/null | head -n 1 | sed 's/^ *//; s/ .*//')
    [ "${first_other:-0}" -gt 1 ] || return 1
    echo $((first_other - 1))
}

# without_bytes FILE OFFSET COUNT: prints the file without that many bytes at that offset.
without_bytes() {
    local file="$1" offset="$2" count="$3"
    head -c "$offset" "$file" && tail -c +$((offset + count + 1)) "$file"
}

# write_without_hole LOG OFFSET ZEROS COPY: false unless those zeros stand between two whole commands.
# Other damage has destroyed writes, so a person must decide.
write_without_hole() {
    local log="$1" offset="$2" zeros="$3" copy="$4" readable
    if ! without_bytes "$log" "$offset" "$zeros" 2>/dev/null > "$copy"; then
        rm -f "$copy"
        say "${log##*/} may have a hole from a full disk, but there is no room for a copy without it: make room for $(wc -c < "$log") bytes"
        return 1
    fi
    readable=$(readable_bytes "$copy")
    if [ "${readable:-0}" -le "$offset" ]; then
        rm -f "$copy"
        return 1
    fi
    touch -r "$log" "$copy" || return 1 # its time is the age of this copy of the data
    sync "$copy"
}

# Cuts the holes out of the log, one at a time. True if it has changed a file, so that the next start may succeed.
close_log_holes() {
    local copy="$DATA/appendonlydir/temp-closed" log offset zeros folder='' has_closed=''
    [ "$(last_append_only)" = yes ] || return 1
    aof_checker > /dev/null || return 1
    for log in $(log_files "$DATA" '*.incr.aof'); do
        while offset=$(readable_bytes "$log") && [ -n "$offset" ]; do
            zeros=$(zeros_at "$log" "$offset") || break
            write_without_hole "$log" "$offset" "$zeros" "$copy" || break
            if [ -z "$folder" ]; then
                folder=$(new_damaged_folder) || break
            fi
            replace_data_file "$log" "$copy" "$folder" || break
            say "${log##*/} had a hole of $zeros zeros at byte $offset, as after a full disk: it is cut out, and the original is in $folder"
            has_closed=yes
        done
    done
    [ -n "$has_closed" ]
}
