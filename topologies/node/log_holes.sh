# After a partial write to a full disk, a server truncates its append-only file but keeps its position in it. Its next write then leaves a
# hole of zeros, and the file cannot be loaded any more. The server does not count that hole, and a rewrite from its memory removes it.

# How much larger the log is than the server says. False while that cannot be compared. The files are measured first, because they grow.
uncounted_bytes() {
    local bytes info
    bytes=$(log_bytes "$DATA")
    info=$(ask monitor 127.0.0.1 "$PORT" INFO persistence)
    case $info in
        *aof_last_write_status:err*) echo 0 && return ;; # the hole comes with the next write that succeeds
        *aof_enabled:1*aof_rewrite_in_progress:0*aof_rewrite_scheduled:0*aof_current_size:*) ;;
        *) return 1 ;;
    esac
    case $info in *aof_base_size:0*) bytes=$((bytes - $(log_bytes "$DATA" '*.base.*'))) ;; esac # see `note_sample`
    echo $((bytes - $(printf '%s\n' "$info" | field aof_current_size)))
}

# Asks for one rewrite for each hole, when the disk has room for it. It measures twice, because a rewrite may have ended in between.
rewrite_log_with_hole() {
    local hole free_kb
    [ -e "$DATA/$MANIFEST" ] && ! is_being_restored && hole=$(uncounted_bytes) || return 0
    [ "$hole" -gt 0 ] || { is_hole_known='' && return; }
    [ -z "${is_hole_known:-}" ] && hole=$(uncounted_bytes) && [ "$hole" -gt 0 ] || return 0
    free_kb=$(free_kilobytes)
    [ "$free_kb" -gt $(($(log_bytes "$DATA") / 1024)) ] && me BGREWRITEAOF | grep -q '^Background' || return 0
    is_hole_known=yes
    say "a full disk has left a hole of $hole bytes in the append-only file: rewriting it"
}
