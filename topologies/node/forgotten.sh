# A host that `hosts forget` has given up may never have lost its power. Its nodes then keep serving the clients that reach them, and
# nobody can tell them to stop: they are outside the stack's network. So they ask at the published ports of the other hosts.
#
# HOST and HOSTS are the addresses of this host, and of all that are not drained. Each data node shows HOSTS in its title (common.sh).
# OTHERS has "ADDRESS@HOST:TLS_PORT" for some nodes on other hosts, and "@HOST:TLS_PORT" where this node would be recreated.
FORGOTTEN=$DATA/forgotten
LAST_VERDICT=$DATA/verdict # on the data files (history.sh); read by topologies/data/forgotten_files.py
CHECKS_AFTER_OUTAGE=5

# One step of the watcher. It changes only that word, because others add their own marks to the title.
review_hosts() {
    local title wanted
    [ "${HOSTS:-}" != "${own_hosts:-}" ] && title=$(own_title) && [ -n "$title" ] || return 0
    wanted=$(printf '%s\n' "$title" | sed -E "s/ hosts:[^ ]*//; s/ redis-topologies:[^ ]*/&${HOSTS:+ hosts:$HOSTS}/")
    case "$title " in *" hosts:${HOSTS:-} "*) ;; *) [ "$(me CONFIG SET proc-title-template "$wanted")" = OK ] || return 0 ;; esac
    own_hosts=${HOSTS:-}
}

published_ports() { local other; for other in $OTHERS; do echo "${other#*@}"; done; }

# The lists of hosts that nodes of this stack show, each between commas.
shown_hosts() {
    local other
    { for other in $(published_ports); do ask admin "$other" "$PORT" CONFIG GET proc-title-template & done; wait; } |
        sed -n "s|.* redis-topologies:$STACK/.* hosts:\([^ ]*\).*|,\1,|p"
}

any_answers() {
    local other
    { for other; do ask admin "$other" "$PORT" PING & done; wait; } | grep -qE '^(PONG|LOADING|MASTERDOWN)'
}

# A new host is missing from the lists too, until the others have got their configuration. Its nodes reach them inside the network.
# Some packets of a forgotten host get through as well, but only its nodes run a second time.
is_outside() {
    local other peers='' twins=''
    for other in $OTHERS; do
        case $other in @*) twins="$twins ${other#@}" ;; *) peers="$peers ${other%@*}" ;; esac
    done
    # shellcheck disable=SC2086 # one argument for each node
    any_answers $twins || ! any_answers $peers
}

# Whether the stack has all writes of this node. A snapshot is sampled before it is judged.
last_verdict() {
    local history
    history=$(me INFO replication | field master_replid)
    [ "$(last_append_only)" = yes ] || [ "$(declared_persistence)" = no ] || [ "$(reply_seconds=20 me SAVE)" = OK ] || return 0
    sleep 0.5
    learn_reach "$history" "$(published_ports)"
    verdict_on "$DATA" "$history"
}

counts_this_host() { case $1 in *",$HOST,"*) ;; *) return 1 ;; esac; }

# A host that is being drained knows that itself. The supervisor stops the server as on any SIGTERM.
stop_if_forgotten() {
    # shellcheck disable=SC2034 # `send` reads it
    local reply_seconds=1 lists supervisor
    lists=$(shown_hosts)
    if counts_this_host "$lists" || ! counts_this_host ",$HOSTS,"; then sleep 10 && return; fi
    if [ -z "$lists" ] || ! is_outside; then sleep 1 && return; fi
    if [ "$KIND" = data ] && [ "$(me CLIENT PAUSE "$PAUSE_MS" WRITE)" = OK ]; then
        me CONFIG SET shutdown-timeout 0 >/dev/null
        last_verdict > "$LAST_VERDICT"
    fi
    true > "$FORGOTTEN" # on a full disk, the next start finds out again
    say "the stack has forgotten this host, and goes on without it: this node stops, and its files stay"
    read -r _ _ _ supervisor _ < "/proc/$server/stat" && kill "$supervisor"
    sleep 60
}

# A sentinel has no samples. Its start and its health check keep this job running, which looks more often than a host can be forgotten.
# A quorum that has come back proves nothing, because a forgotten sentinel reaches the peers on the host of its replacement.
watch_quorum() {
    local checks_left=0
    while alive; do
        command . "$config/node.env"
        has_quorum || checks_left=$CHECKS_AFTER_OUTAGE
        if [ "$checks_left" -gt 0 ]; then
            checks_left=$((checks_left - 1))
            stop_if_forgotten
        else
            sleep 15
        fi
        drop_predecessor
    done
}

# A sentinel that has heard its predecessor on a forgotten host lists its own address as a peer, and counts its own vote twice.
# A hello that moves this peer to an invalid port removes it. SENTINEL RESET would also forget the replicas and the real peers.
drop_predecessor() {
    local id
    for id in $(me SENTINEL SENTINELS "$SERVICE" | peer_ids_at "$ADDRESS"); do
        say "this sentinel lists its own address as a peer: removing that entry"
        me PUBLISH __sentinel__:hello "$ADDRESS,-1,$id,0,$SERVICE,127.0.0.1,1,0" >/dev/null
        me SENTINEL FLUSHCONFIG >/dev/null
    done
}

peer_ids_at() {
    local name value ip=''
    while read -r name && read -r value; do
        case $name in
            ip) ip=$value ;;
            runid) [ "$ip" != "$1" ] || echo "$value" ;;
        esac
    done
}

has_quorum() { case $(ask monitor 127.0.0.1 "$PORT" SENTINEL CKQUORUM "$SERVICE") in NOQUORUM*) return 1 ;; esac; }

# The mark counts until the toolkit writes this node's configuration again, which gives the volume a new use.
is_forgotten() { [ -e "$FORGOTTEN" ] && [ "$(stat -c %Z "$FORGOTTEN")" -ge "$(stat -c %Z "$config/node.env")" ]; }

stay_down_if_forgotten() {
    ! is_forgotten || say "the stack has forgotten this host, so no server starts here; see \`redis-topologies status --stack $STACK\`"
    while is_forgotten; do sleep 5; done
    rm -f "$FORGOTTEN" "$LAST_VERDICT"
}
