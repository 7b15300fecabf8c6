# Decides the role with which a data node starts, and writes server.conf. The server keeps its role in its own files (nodes.conf, replicaof).

declared_value() { sed -n "s/^$1 //p" "$shared/declared.conf" | tail -n 1; }

# The `replicaof` line of the last run; empty for a primary. With TLS the others have another port, except for the placeholder.
kept_role() {
    is_standby && echo "replicaof 127.0.0.1 1" && return # standby.sh chooses whom it follows
    in_present_subnet "$DATA/server.conf" |
        sed -nE -e '/^(replicaof|slaveof) 127.0.0.1 1$/{p;q;}' -e "s/^(replicaof|slaveof) ([^ ]+) .*/replicaof \2 $LINK_PORT/p"
}

was_primary() {
    if [ "$TOPOLOGY" = cluster ]; then
        # "<id> <address> myself,master - 0 0 <epoch> connected 0-5460": slots begin at the ninth word.
        grep 'myself,master' "$DATA/nodes.conf" 2>/dev/null | cut -d ' ' -f 9- | grep -q .
    else
        [ -s "$DATA/server.conf" ] && [ -z "$(kept_role)" ]
    fi
}

# The address of the node that the others name as primary; empty when there is none, or when it is this node.
primary_elsewhere() {
    if [ "$TOPOLOGY" = sentinel ]; then
        majority_of_sentinels
    elif [ "$TOPOLOGY" = replication ]; then
        decide_by_peers "$(peer_views)" 0 | sed -n 's/^follow //p'
    fi
}

# peer_view PEER: the state of another node, as one word; empty when it does not answer.
# primary:ADDRESS: it serves as primary; unsure: it came back as primary, and nobody has confirmed it (confirm.sh);
# mine: it follows this node; other: it follows another one; blank: it has no role yet.
peer_view() {
    # shellcheck disable=SC2046 # one argument for each line
    set -- "$1" $(ask admin "$1" "$PORT" ROLE | tr -d '\r' | head -n 2)
    case ${2:-},${3:-} in
        master,*)
            case $(ask admin "$1" "$PORT" CONFIG GET min-replicas-to-write proc-title-template | tr '\n' ' ') in
                '') ;; # it stopped just now
                *"min-replicas-to-write $NOBODY_HAS "* | *" $ALONE "*) echo unsure ;;
                *) echo "primary:$1" ;;
            esac
            ;;
        slave,"$ADDRESS") echo mine ;;
        slave,127.0.0.1) echo blank ;;
        slave,*) echo other ;;
    esac
}

peer_views() { local peer; for peer in $PEERS; do peer_view "$peer" & done; wait; }

# The primary that more than half of the sentinels name, unless it is this node or follows it: two nodes that follow each other never sync.
majority_of_sentinels() {
    local new
    new=$(majority_of "$(for sentinel in $SENTINELS; do ask admin "$sentinel" "$SENTINEL_PORT" SENTINEL get-master-addr-by-name "$SERVICE" | head -n 1; done)")
    [ "${new:-$ADDRESS}" = "$ADDRESS" ] || [ "$(peer_view "$new")" = mine ] || echo "$new"
}

# majority_of ANSWERS: the line that more than half of the sentinels answered; empty when there is none.
majority_of() {
    local candidate votes
    for candidate in $(printf '%s\n' "$1" | sort -u); do
        votes=$(printf '%s\n' "$1" | grep -cxF "$candidate")
        # shellcheck disable=SC2086 # counts the words
        [ $((votes * 2)) -gt "$(set -- $SENTINELS; echo $#)" ] && echo "$candidate"
    done
}

# In a cluster: true when a peer no longer counts this node as the owner of slots.
slots_taken_over() {
    local id peer line
    id=$(grep myself "$DATA/nodes.conf" | cut -d ' ' -f 1)
    for peer in $PEERS; do
        line=$(ask admin "$peer" "$PORT" CLUSTER NODES | grep "^$id ") || continue
        [ -z "$(printf '%s\n' "$line" | cut -d ' ' -f 9-)" ] && return 0
    done
    return 1
}

# The value of `appendonly` with which the server ran last; empty on a new volume.
last_append_only() { sed -n 's/^appendonly //p' "$DATA/server.conf" 2>/dev/null | tail -n 1; }

# True when this node wrote an append-only file whose manifest is gone. A server then starts empty, and writes over the parts that are left.
# A running restore removes the manifest on purpose.
has_lost_its_log() { [ "$(last_append_only)" = yes ] && [ ! -e "$DATA/appendonlydir/appendonly.aof.manifest" ] && [ ! -e "$DATA/fenced" ]; }

# has_copy INFO: true when that node has keys in memory that came from a primary, and not only from its own files.
has_copy() {
    printf '%s\n' "$1" | grep -q '^db[0-9]' || return 1
    case $(printf '%s\n' "$1" | field role),$(printf '%s\n' "$1" | field master_link_down_since_seconds) in slave,-1) return 1 ;; esac
}

# survivor_in_shard SECONDS: a node of this shard that has run for longer than that and still has its data.
survivor_in_shard() {
    for peer in $SHARD_PEERS; do
        info=$(ask admin "$peer" "$PORT" INFO)
        uptime=$(printf '%s\n' "$info" | field uptime_in_seconds)
        [ "${uptime:-0}" -gt "$1" ] && { has_lost_its_log || has_copy "$info"; } && echo "$peer" && return 0
    done
    return 1
}

# why_not_start SECONDS: what a start would destroy after a wait of that time; false when it would destroy nothing.
why_not_start() {
    ran=$1
    has_lost_its_log && ran=0 # the others have their logs, so they hold data however short they have run
    survivor=$(survivor_in_shard "$ran") && echo "$survivor still holds data: promote it (redis-topologies switchover --accept-loss)" && return
    has_lost_its_log && ls "$DATA"/appendonlydir/*.aof >/dev/null 2>&1 &&
        echo "the manifest of the append-only file is gone, and a server would write over the rest: put it back, or restore a backup"
}

# Without an append-only file a primary comes back without its last writes, or empty, and its replicas would copy that.
# So it waits for the failover. When all nodes were down, none can take over, and it starts after the time that a failover takes.
wait_for_failover() {
    say "was primary and has no append-only file: waiting for the failover before starting"
    began=$(seconds)
    while :; do
        waited=$(($(seconds) - began))
        if [ "$TOPOLOGY" = cluster ]; then
            slots_taken_over && say "another node took over after $waited s" && return
        else
            new=$(primary_elsewhere)
            [ -n "$new" ] && say "$new took over after $waited s" && return
        fi
        if [ "$waited" -ge "$FAILOVER_BOUND_SECONDS" ] || [ -z "$SHARD_PEERS" ]; then
            reason=$(why_not_start "$waited") || break
            [ -e "$DATA/start-anyway" ] && rm -f "$DATA/start-anyway" && break
            [ $((waited % 10)) -eq 0 ] && say "no failover after $waited s, and $reason; or create $DATA/start-anyway to give that data up"
        fi
        sleep 0.5
    done
    say "nobody took over within $waited s and nobody holds newer data: starting from what is on disk"
}

# Convergence switches `appendonly` only in running servers. A server that starts with `yes` and has no append-only file is empty and
# overwrites its snapshot; one that starts with `no` loads a snapshot that may be old. So a node starts with the value of its last run, which
# server.conf contains, and on a new volume with the declared one.
settle_append_only() {
    local declared log
    declared=$(declared_value appendonly)
    append_only=$(last_append_only)
    # shellcheck disable=SC2012 # the server names these files
    log=$(ls -t "$DATA"/appendonlydir/*.aof 2>/dev/null | head -n 1)
    if [ -z "$append_only" ]; then # a new volume, or one of an earlier release: the newest data counts
        append_only=$declared
        [ -n "$log" ] && { [ ! -e "$DATA/dump.rdb" ] || [ "$log" -nt "$DATA/dump.rdb" ]; } && append_only=yes
    fi
    [ "$append_only" = yes ] && [ -z "$log" ] && [ -e "$DATA/dump.rdb" ] && append_only=no
    [ "$append_only" = "$declared" ] ||
        say "appendonly is $declared, but the data is as with $append_only: starting so, the next \`pulumi up\` switches"
}

# Settings of this node alone: its identity, its certificate, its ports and the address that it announces.
own_lines() {
    local title plain_port tls_port
    title=$(identity) || return
    printf 'proc-title-template "%s"\n' "$title"
    if [ "$TOPOLOGY" = cluster ]; then
        [ "$TLS_MODE" = required ] && plain_port=0 || plain_port=$PORT
        tls_port=$((PORT + ${TLS_PORT_OFFSET:-1}))
        printf 'port %s\ncluster-announce-port %s\n' "$plain_port" "$plain_port"
        printf 'cluster-announce-ip %s\ncluster-announce-bus-port %s\n' "$ADDRESS" "$BUS_PORT"
        [ "$TLS_MODE" = off ] || printf 'tls-port %s\ncluster-announce-tls-port %s\n' "$tls_port" "$tls_port"
    else
        printf 'replica-announce-ip %s\nreplica-announce-port %s\n' "$ADDRESS" "$LINK_PORT"
    fi
    certificate_lines
}

# Applications are locked out until a restore has ended, whatever restarts meanwhile (topologies/servers/closed_for_restore.py).
# Replicas, sentinels and the restore itself need the other users. `backup` must not copy half a restore.
write_closed_users() {
    local users
    users=$(sed -E -e '/^user (default|admin|replication|sentinel|monitor|backup) /!s/^user ([^ ]+) .*/user \1 reset off/' \
        -e 's/^user backup .*/& -psync -sync/' "$shared/loading.acl") || users=''
    [ -n "$users" ] || die "cannot read $shared/loading.acl" # a server without users would let everybody in
    replace "$DATA/fenced.acl" "$users"
    say "a restore has not ended: applications are kept out"
}

# Only prints, because it runs in a subshell, where `die` would not end the start.
server_conf_lines() {
    [ -z "$role" ] || printf '%s\n' "$role"
    printf 'include %s/declared.conf\n' "$shared"
    own_lines || return
    [ -z "$append_only" ] || printf 'appendonly %s\n' "$append_only"
    # Nothing is evicted before the data was compared with the backup. The limit returns in topologies/converge/closed_nodes.py.
    [ ! -e "$DATA/fenced" ] || printf 'aclfile %s/fenced.acl\nmaxmemory 0\n' "$DATA"
    promotion_bar || return
    [ -z "$held" ] || hold_line
}

# A node starts with all of its guards or not at all.
write_server_conf() {
    local lines
    ln -sfn "$shared/loading.acl" "$DATA/active.acl" || die "cannot write $DATA/active.acl: is the disk full?" # password_login.sh
    [ ! -e "$DATA/fenced" ] || write_closed_users
    lines=$(server_conf_lines) || die "cannot compose $DATA/server.conf"
    replace "$DATA/server.conf" "$lines"
}

# True when this node may start with an older state than its replicas have. Without automatic failover (`never`), Docker leaves it down,
# but `make up` starts it.
may_be_behind() {
    [ "$RESTART" = after-failover ] || has_lost_its_log || { [ "$RESTART" = never ] && [ "$(last_append_only)" != yes ]; }
}

# Sets `role` (a `replicaof` line, or nothing), `held` (confirm.sh) and `append_only`, and writes server.conf.
settle_role() {
    local restored='' primary=''
    role='' held=''
    [ ! -e "$DATA/server.conf" ] || [ -r "$DATA/server.conf" ] || die "cannot read $DATA/server.conf, which holds this node's role"
    # A restore has stopped all others, so for one start there is nobody to ask and nobody to wait for.
    [ ! -e "$DATA/restored" ] || restored=yes
    [ -z "$restored" ] && may_be_behind && was_primary && wait_for_failover
    if [ "$TOPOLOGY" = cluster ]; then
        [ -n "$restored" ] || ! was_primary || held=yes
    elif [ ! -s "$DATA/server.conf" ]; then
        role="replicaof 127.0.0.1 1" # a blank primary would empty its replicas, so it waits until convergence gives it a role
    else
        role=$(kept_role) || die "cannot read the role from $DATA/server.conf"
        [ -n "$role$restored" ] || primary=$(primary_elsewhere)
        [ -z "$primary" ] || { role="replicaof $primary $LINK_PORT" && say "$primary is primary now: starting as its replica"; }
        [ -n "$role$restored" ] || [ "$TOPOLOGY" = standalone ] || held=yes
    fi
    settle_append_only
    write_server_conf
    rm -f "$DATA/restored" || die "cannot remove $DATA/restored"
}

# Records on the volume its stack, node, engine, limits and address index, for the checks in topologies/provision/.
# The volume's labels cannot change, so they may be outdated.
write_identity() {
    local version databases default
    version=$("$(server_binary)" --version) || die "the server does not tell its version"
    version=${version#*v=}
    case $TOPOLOGY in cluster) databases=cluster-databases default=1 ;; *) databases=databases default=16 ;; esac
    databases=$(declared_value "$databases")
    replace "$DATA/identity" "$(
        printf 'stack=%s\ntopology=%s\nnode=%s\nshards=%s\nengine=%s\nversion=%s\ndatabases=%s\nindex=%s\n' \
            "$STACK" "$TOPOLOGY" "$NODE" "$SHARDS" "$ENGINE" "${version%% *}" "${databases:-$default}" "${INDEX:-}"
        sed -n 's/^maxmemory /maxmemory=/p' "$shared/declared.conf"
        printf 'persistence=%s\nimage=%s\nmodules=%s\n' "$(declared_persistence)" "${IMAGE:-}" "${MODULES:-}"
    )"
}
