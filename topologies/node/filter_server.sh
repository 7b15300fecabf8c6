# A shell cannot parse binary data, so the scripts that correct data files run Lua programs in a temporary server.

ask_filter() { "$client" -s "$RUN/filter.sock" -e --raw "$@"; }

is_filter_ready() { ask_filter PING >/dev/null 2>&1; }

# with_filter COMMAND…: runs the command while that server answers.
with_filter() {
    local filter status=0
    "$(server_binary)" --port 0 --unixsocket "$RUN/filter.sock" --dir "$RUN" --save '' --loglevel warning >/dev/null &
    filter=$!
    if ! await 30 is_filter_ready || ! "$@"; then
        status=1
    fi
    kill "$filter"
    wait "$filter"
    return "$status"
}
