# A switchover under Sentinel: the primary hands over as before a stop (handover.sh), and then follows its successor.
#
# A command asks for it by naming one of its connections "switchover:ADDRESS" (topologies/servers/switchover_request.py).
# Whoever closes that connection first decides: this node takes the request, or the command withdraws it.
# Begin to read at `serve_switchover`. The watcher runs that job while one of these files exists:
ASKED=$RUN/asked         # a command has ended the sampler's login, so that this node looks for a request
SWITCHING=$RUN/switching # writes may be paused
READY_SECONDS=3          # for sentinels that have not seen the successor since its restart
UNSETTLED_SECONDS=20     # by then the sentinels have usually completed a promotion that went astray, or taken it back

# Facts

# Prints "CLIENT_ID ADDRESS". Applications can name their connections too, so the user counts.
find_request() {
    me CLIENT LIST TYPE normal | sed -nE 's/^id=([0-9]+) .* name=switchover:([0-9.]+) .* user=admin .*/\1 \2/p' | head -n 1
}

# can_lead_switchover REPLICA: sets `obstacle` if it is false.
can_lead_switchover() {
    local replica="$1" decision
    obstacle="this node is no confirmed primary"
    is_primary 127.0.0.1 || return 1
    is_confirmed || return 1
    obstacle="$replica may not be promoted"
    follows_me "$replica" || return 1
    [ -n "$(candidate "$replica" 0)" ] || return 1
    decision=$(decide_on_election "$(voter_views "$replica")")
    obstacle="the sentinels cannot be led: ${decision#*: }"
    [ "${decision%% *}" = epoch ]
}

# True when the end of the pause cannot lose a write: this node is a replica, or no other node is or may become primary.
# A silent node may be primary, so most sentinels must still name this one.
is_switchover_settled() {
    local peer checked_ms voters
    if [ "$(role_of 127.0.0.1)" = slave ]; then
        return 0
    fi
    for peer in $PEERS; do
        if is_primary "$peer"; then
            return 1
        fi
    done
    checked_ms=$(now_ms)
    voters=$(reply_seconds=1 voter_views nobody)
    ! is_any_busy "$voters" && is_majority "$(how_many "$voters")" && is_fresh "$checked_ms"
}

has_no_switchover() { [ ! -e "$SWITCHING" ]; }

# Actions

# switch_over REPLICA: if it leaves writes paused, SWITCHING stays, and the watcher runs the job again.
switch_over() {
    local successor="$1" answering began_ms obstacle
    answering=$(answering_replicas)
    began_ms=$(now_ms)
    if ! hand_over_sentinel $(($(seconds) + HANDOVER_SECONDS)) "$successor" "$answering"; then
        say "the switchover has failed, because $obstacle"
        resume_writes
        return 0
    fi
    release_endpoints "$successor"
    if follow_and_resume "$successor"; then
        rm -f "$SWITCHING"
        say "handed over to $successor on request, in $(($(now_ms) - began_ms)) ms"
    else
        say "$successor has taken over on request, but this node could not follow it and save that"
    fi
}

# take_request CLIENT_ID REPLICA: a request that is left standing makes the command ask a sentinel instead.
take_request() {
    local client_id="$1" replica="$2" obstacle
    if ! await "$READY_SECONDS" can_lead_switchover "$replica"; then
        say "leaving the switchover to the command, because $obstacle"
        return 0
    fi
    if ! hold_connection; then
        say "leaving the switchover to the command, because the server accepts no connection"
        return 0
    fi
    # A stop ends the watcher before it looks for this file, so one of the two sees the other.
    true > "$SWITCHING" || return 1
    if ! has_finished watcher && [ "$(me CLIENT KILL ID "$client_id")" = 1 ]; then
        switch_over "$replica"
    else
        rm -f "$SWITCHING"
    fi
}

# It needs the held connection. `yield_to` (links.sh) or the sentinels demote this node if a switchover was cut short after its
# announcement.
resume_writes() {
    if ! await "$UNSETTLED_SECONDS" is_switchover_settled; then
        say "writes stay paused, because another node may be primary"
    elif send_held 'CLIENT UNPAUSE'; then
        rm -f "$SWITCHING"
    fi
}

serve_switchover() {
    local request
    rm -f "$ASKED"
    if [ -e "$SWITCHING" ]; then
        hold_connection && resume_writes
        return 0
    fi
    request=$(find_request)
    if [ -n "$request" ]; then
        take_request "${request% *}" "${request#* }"
    fi
}

# For the watcher. It starts no process unless there is a reason.
review_switchover() {
    if [ -e "$ASKED" ] || [ -e "$SWITCHING" ]; then
        run_job serve_switchover
    fi
}

# finish_switchover DEADLINE: for a stop, whose own pause of writes must never be lifted.
finish_switchover() {
    local deadline="$1"
    if ! in_time "$deadline" has_no_switchover; then
        end_task serve_switchover
    fi
}
