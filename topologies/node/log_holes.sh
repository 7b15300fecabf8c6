# After a partial write to a full disk, a server truncates its append-only file but keeps its position in it. Its next write then leaves a
# hole of zeros, and the file cannot be loaded any more. The server does not count that hole, and a rewrite from its memory removes it.
# If the server ends before that, the hole is cut out of the file. No write is missing there, because the server has repeated the partial one.

# is_command_end BYTES: false if the log has that many bytes, and no command ends there.
is_command_end() {
    local file left=$1 size
    for file in $(log_files "$DATA"); do
        size=$(stat -c %s "$file" 2>/dev/null) || return 0
        [ "$left" -ge "$size" ] || break
        left=$((left - size))
    done
    [ "$left" -ge 2 ] && [ "$left" -lt "${size:-0}" ] || return 0
    case $(dd if="$file" bs=1 skip=$((left - 2)) count=3 2>/dev/null | tr '\000\r\n' 0RN) in '' | 'RN*' | 'RN#') ;; *) return 1 ;; esac
}

# `found` or `none`; nothing while the server's count of its log cannot be compared with the files. They are larger than that count if
# they have a hole, but a busy server outgrows the difference before it answers. Its count then points into the middle of a command.
look_for_hole() {
    local bytes info counted
    bytes=$(log_bytes "$DATA")
    info=$(ask monitor 127.0.0.1 "$PORT" INFO persistence)
    case $info in
        *aof_last_write_status:err*) echo none && return ;; # the hole comes with the next write that succeeds
        *aof_enabled:1*aof_rewrite_in_progress:0*aof_rewrite_scheduled:0*aof_current_size:*) ;;
        *) return ;;
    esac
    counted=$(printf '%s\n' "$info" | field aof_current_size)
    case $info in *aof_base_size:0*) counted=$((counted + $(log_bytes "$DATA" '*.base.*'))) ;; esac # see `note_sample`
    if [ "$bytes" -le "$counted" ] && is_command_end "$counted"; then echo none; else echo found; fi
}

# Asks for one rewrite for each hole, when the disk has room for it. It looks twice, because a rewrite may have ended in between.
# `log_hole` is `found` until then, and `rewritten` until a look finds none.
rewrite_log_with_hole() {
    [ -e "$DATA/$MANIFEST" ] && ! is_being_restored || return 0
    case $(look_for_hole),${log_hole:-} in
        none,*) log_hole='' && return ;;
        ,* | found,rewritten) return 0 ;;
    esac
    log_hole=found
    [ "$(look_for_hole)" = found ] && [ "$(free_kilobytes)" -gt $(($(log_bytes "$DATA") / 1024)) ] || return 0
    me BGREWRITEAOF | grep -q '^Background' || return 0
    log_hole=rewritten
    say "a full disk has left a hole in the append-only file: rewriting it"
}

# zeros_at FILE OFFSET: how many zeros stand there before another byte. False if there are none, or nothing follows them.
zeros_at() {
    local other
    other=$(tail -c +$(($2 + 1)) "$1" | cmp -l - /dev/zero 2>/dev/null | head -n 1 | sed 's/^ *//; s/ .*//')
    [ "${other:-0}" -gt 1 ] && echo $((other - 1))
}

# close_first_hole LOG: false unless zeros stand between two whole commands. Other damage has destroyed writes, so a person must decide.
# The first original stays in the caller's `aside`. A kill leaves the old or the new file.
close_first_hole() {
    local begin zeros closed="$DATA/appendonlydir/temp-closed" pinned="$PINNED/appendonlydir/${1##*/}" readable
    begin=$(readable_bytes "$1") && [ -n "$begin" ] && zeros=$(zeros_at "$1" "$begin") || return
    if ! { head -c "$begin" "$1" && tail -c +$((begin + zeros + 1)) "$1"; } 2>/dev/null > "$closed"; then
        rm -f "$closed"
        say "${1##*/} may have a hole from a full disk, but there is no room for a copy without it: make room for $(wc -c < "$1") bytes"
        return 1
    fi
    readable=$(readable_bytes "$closed")
    [ "${readable:-0}" -gt "$begin" ] || { rm -f "$closed" && return 1; }
    touch -r "$1" "$closed" && sync "$closed" || return # its time is the age of this copy of the data
    [ -n "$aside" ] || aside=$(new_damaged_folder) || return
    [ -e "$aside/${1##*/}" ] || ln "$1" "$aside/" || return
    [ ! "$pinned" -ef "$1" ] || ln -f "$closed" "$pinned" || return
    mv "$closed" "$1" && say "${1##*/} had a hole of $zeros zeros at byte $begin, as after a full disk: it is cut out, and the original is in $aside"
}

# Runs after a failed start. True if it has changed a file, so that the next start may succeed.
close_log_holes() {
    local log aside='' has_closed=''
    [ "$(last_append_only)" = yes ] && aof_checker > /dev/null || return
    for log in $(log_files "$DATA" '*.incr.aof'); do
        while close_first_hole "$log"; do has_closed=yes; done
    done
    [ -n "$has_closed" ]
}
