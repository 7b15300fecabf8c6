# A host that `hosts forget` has given up may never have lost its power. Its nodes then keep serving the clients that reach them, and
# nobody can tell them to stop: they are outside the stack's network. So they ask at the published ports of the other hosts.
# Begin to read at `stop_if_forgotten`.
#
# HOST and HOSTS are the addresses of this host, and of all that are not drained. Each data node shows HOSTS in its title (common.sh).
# OTHERS has "ADDRESS@HOST:TLS_PORT" for some nodes on other hosts, and "@HOST:TLS_PORT" where this node would be recreated.
FORGOTTEN=$DATA/forgotten
LAST_VERDICT=$DATA/verdict # on the data files (lost_writes.sh); read by topologies/data/forgotten_files.py
CHECKS_AFTER_OUTAGE=5

# Facts

published_ports() {
    local other
    for other in $OTHERS; do
        echo "${other#*@}"
    done
}

# Prints the lists of hosts that nodes of this stack show, each between commas.
shown_hosts() {
    local other
    {
        for other in $(published_ports); do
            ask admin "$other" "$PORT" CONFIG GET proc-title-template &
        done
        wait
    } | sed -n "s|.* redis-topologies:$STACK/.* hosts:\([^ ]*\).*|,\1,|p"
}

# counts_this_host LISTS: true if one of these lists, each between commas, has this host.
counts_this_host() {
    local lists="$1"
    case $lists in
        *",$HOST,"*) return 0 ;;
        *) return 1 ;;
    esac
}

any_answers() {
    local nodes="$1" node
    {
        for node in $nodes; do
            ask admin "$node" "$PORT" PING &
        done
        wait
    } | grep -qE '^(PONG|LOADING|MASTERDOWN)'
}

# True if the stack goes on without this node. The lists of the others do not prove that: they also lack a new host, until those
# nodes have got their configuration.
is_outside() {
    local other peers='' replacements=''
    for other in $OTHERS; do
        case $other in
            @*) replacements="$replacements ${other#@}" ;;
            *) peers="$peers ${other%@*}" ;;
        esac
    done
    if any_answers "$replacements"; then # This node runs a second time. Some of its packets may still reach the peers.
        return 0
    elif any_answers "$peers"; then # The nodes of a new host reach the others inside the stack's network.
        return 1
    else
        return 0
    fi
}

# The mark counts until the toolkit writes this node's configuration again, which gives the volume a new use.
is_forgotten() { [ -e "$FORGOTTEN" ] && [ "$(stat -c %Z "$FORGOTTEN")" -ge "$(stat -c %Z "$config/node.env")" ]; }

has_quorum() {
    case $(ask monitor 127.0.0.1 "$PORT" SENTINEL CKQUORUM "$SERVICE") in
        NOQUORUM*) return 1 ;;
        *) return 0 ;;
    esac
}

# peer_ids_at ADDRESS: prints the ids of the sentinels at that address, by the SENTINEL SENTINELS on standard input.
peer_ids_at() {
    local address="$1" name value ip=''
    while read -r name && read -r value; do
        if [ "$name" = ip ]; then
            ip=$value
        elif [ "$name" = runid ] && [ "$ip" = "$address" ]; then
            echo "$value"
        fi
    done
}

# Actions

# One step of the watcher: shows HOSTS in the server's title, and then sets `own_hosts`.
# It changes only that word, because others add their own marks to the title.
review_hosts() {
    local hosts="${HOSTS:-}" title wanted
    [ "$hosts" != "${own_hosts:-}" ] || return 0
    title=$(own_title)
    [ -n "$title" ] || return 0
    if ! is_among "hosts:$hosts" "$title"; then
        wanted=$(printf '%s\n' "$title" | sed -E "s/ hosts:[^ ]*//; s/ redis-topologies:[^ ]*/&${hosts:+ hosts:$hosts}/")
        [ "$(me CONFIG SET proc-title-template "$wanted")" = OK ] || return 0
    fi
    own_hosts=$hosts
}

# Prints whether the stack has all writes of this node, as `verdict_on` does.
last_verdict() {
    local history
    history=$(me INFO replication | field master_replid)
    if [ "$(last_append_only)" != yes ] && [ "$(declared_persistence)" != no ]; then
        [ "$(reply_seconds=20 me SAVE)" = OK ] || return 0
    fi
    sleep 0.5 # the last state of the files must be sampled before it is judged
    learn_reach "$history" "$(published_ports)"
    verdict_on "$DATA" "$history"
}

# The supervisor stops the server as on any SIGTERM.
stop_as_forgotten() {
    local supervisor
    if [ "$KIND" = data ] && [ "$(me CLIENT PAUSE "$PAUSE_MS" WRITE)" = OK ]; then
        me CONFIG SET shutdown-timeout 0 >/dev/null
        last_verdict > "$LAST_VERDICT"
    fi
    true > "$FORGOTTEN" # on a full disk, the next start finds out again
    say "the stack has forgotten this host, and goes on without it: this node stops, and its files stay"
    if read -r _ _ _ supervisor _ < "/proc/$server/stat"; then
        kill "$supervisor"
    fi
}

# A job for a node that hears from nobody. Its pause is the time until it runs again.
stop_if_forgotten() {
    # shellcheck disable=SC2034 # `send` reads it
    local reply_seconds=1 lists
    lists=$(shown_hosts)
    if counts_this_host "$lists"; then # Another node still counts on this host.
        sleep 10
    elif ! counts_this_host ",$HOSTS,"; then # This host is being drained, and knows that.
        sleep 10
    elif [ -z "$lists" ]; then # Nobody answers.
        sleep 1
    elif ! is_outside; then # This host is new.
        sleep 1
    else
        stop_as_forgotten
        sleep 60
    fi
}

# A sentinel has no samples. Its start and its health check keep this job running, which looks more often than a host can be forgotten.
# A quorum that has come back proves nothing, because a forgotten sentinel reaches the peers on the host of its replacement.
watch_quorum() {
    local checks_left=0
    while alive; do
        command . "$config/node.env"
        if ! has_quorum; then
            checks_left=$CHECKS_AFTER_OUTAGE
        fi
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

stay_down_if_forgotten() {
    if is_forgotten; then
        say "the stack has forgotten this host, so no server starts here; see \`redis-topologies status --stack $STACK\`"
    fi
    while is_forgotten; do
        sleep 5
    done
    rm -f "$FORGOTTEN" "$LAST_VERDICT"
}
