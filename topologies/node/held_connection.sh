# A connection to this node's own server that a handover opens before it pauses writes.
# Clients open more connections while they wait, so a paused server may reach maxclients, and then refuses this script too.
#
# As in `change` (common.sh), the client never opens another connection, and each change of role under Sentinel closes this one.
# So a script that was frozen meanwhile sends nothing.
HOLD_SECONDS=60

# hold_connection: true when the server lists the connection. Its commands go to descriptor 7, and its result comes from 8.
hold_connection() {
    local opened_ms commands replies
    opened_ms=$(now_ms)
    commands=$RUN/held-$opened_ms.commands
    replies=$RUN/held-$opened_ms.replies
    mkfifo "$commands" "$replies" || return 1
    (reply_seconds=$HOLD_SECONDS me --pipe < "$commands" > "$replies" &) # not a child, for which a `wait` would wait
    exec 7> "$commands" 8< "$replies"
    rm -f "$commands" "$replies"
    write_held "CLIENT SETNAME change:$NODE:$opened_ms"
    await_connection 127.0.0.1 "$PORT" "$opened_ms"
}

# A subshell, because SIGPIPE ends the writer if the connection is closed.
write_held() (printf '%s\n' "$@" >&7) 2>/dev/null

# send_held COMMAND…: sends the commands, and closes the connection. True if the server took them without an error.
send_held() {
    write_held "$@"
    exec 7>&-
    grep -q "^errors: 0, replies: $(($# + 1))\$" <&8
}

# follow_and_resume PRIMARY: in one transaction, so that the pause ends only on a replica. Waiting clients get READONLY before
# the disk is awaited.
follow_and_resume() {
    local primary="$1"
    send_held MULTI "REPLICAOF $primary $LINK_PORT" 'CLIENT UNPAUSE' EXEC 'CONFIG REWRITE'
}
