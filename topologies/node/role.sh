# Decides the role with which a data node starts, and writes server.conf. The server keeps its role in its own files (nodes.conf, replicaof).
WITNESSES=3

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

# A restore has stopped the other nodes, and has emptied the replicas.
has_cluster_role() { [ -e "$DATA/restored" ] || was_primary || grep -qs myself,slave "$DATA/nodes.conf"; }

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

named_by_sentinels() {
    local sentinel
    for sentinel in $SENTINELS; do ask admin "$sentinel" "$SENTINEL_PORT" SENTINEL get-master-addr-by-name "$SERVICE" | head -n 1 & done
    wait
}

# The primary that more than half of the sentinels name, unless it is this node or follows it: two nodes that follow each other never sync.
majority_of_sentinels() {
    local new
    new=$(majority_of "$(named_by_sentinels)")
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

# A peer that has joined while this node was down knows it only from gossip, without its slots. Its view proves no failover.
knows_all_slots() { [ "$(ask admin "$1" "$PORT" CLUSTER INFO | field cluster_slots_assigned)" = 16384 ]; }

# In a cluster: true when a peer no longer counts this node as the owner of slots.
slots_taken_over() {
    local id peer line
    id=$(grep -s myself "$DATA/nodes.conf" | cut -d ' ' -f 1)
    [ -n "$id" ] || return
    for peer in $PEERS; do
        knows_all_slots "$peer" || continue
        line=$(ask admin "$peer" "$PORT" CLUSTER NODES | grep "^$id ") || continue
        [ -z "$(printf '%s\n' "$line" | cut -d ' ' -f 9-)" ] && return 0
    done
    return 1
}

# forgotten_promotion: "EPOCH SLOTS…" if nodes.conf says that this node is a replica, and is older than a promotion that the others know.
# A few primaries are asked, because a cluster may have a hundred nodes.
forgotten_promotion() {
    local id primary known_epoch peer
    # shellcheck disable=SC2046 # one argument for each word
    set -- $(grep -s myself,slave "$DATA/nodes.conf")
    id=${1:-} primary=${4:-}
    known_epoch=$(grep -s "^$primary " "$DATA/nodes.conf" | cut -d ' ' -f 7 | grep .) && ! is_being_restored || return
    {
        for peer in $(grep -v "^$primary " "$DATA/nodes.conf" | sed -nE 's/^[^ ]+ ([^:]+):[^ ]* master .*/\1/p' | head -n "$WITNESSES"); do
            case " $PEERS " in *" $peer "*) ask admin "$peer" "$PORT" CLUSTER NODES | grep -E "^$id [^ ]+ master" & ;; esac
        done
        wait
    } | tr -d '\r' | cut -d ' ' -f 7,9- | sort -nr | {
        read -r epoch slots && [ -n "$slots" ] && [ "$epoch" -gt "$known_epoch" ] && echo "$epoch $slots"
    }
}

# The node would otherwise announce that it follows its own replica. Every Redis server that hears this hangs in an endless loop.
adopt_forgotten_promotion() {
    local promotion id primary
    promotion=$(forgotten_promotion) || return 0
    # shellcheck disable=SC2046 # one argument for each word
    set -- $(grep myself,slave "$DATA/nodes.conf")
    id=$1 primary=$4
    replace "$DATA/nodes.conf" "$(
        sed -E -e "s/^($id [^ ]+) .*/\1 myself,master - 0 0 ${promotion%% *} connected ${promotion#* }/" \
            -e "s/^($primary [^ ]+) [^ ]+ [^ ]+(( [^ ]+){4}).*/\1 slave $id\2/" -e "s/ $primary / $id /" "$DATA/nodes.conf"
    )"
    say "this node's files are from before it became primary, and no newer copy answers: starting as primary with them"
}

# The value of `appendonly` with which the server ran last; empty on a new volume.
last_append_only() { sed -n 's/^appendonly //p' "$DATA/server.conf" 2>/dev/null | tail -n 1; }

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

# True when the append-only file is all that this node is declared to keep, and it starts without one.
awaits_its_log() { [ "$append_only:$(declared_value appendonly):$(save_points "$shared/declared.conf")" = no:yes:no ]; }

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
    ! awaits_its_log || echo 'save 60 1' # or it would save nothing until the next `up`
    # Nothing is evicted before the data was compared with the backup. The limit returns in topologies/operations/converge/closed_nodes.py.
    [ ! -e "$DATA/fenced" ] || printf 'aclfile %s/fenced.acl\nmaxmemory 0\n' "$DATA"
    promotion_bar || return
    [ "$TOPOLOGY" != cluster ] || has_cluster_role || withholding_lines
    [ -z "$held" ] || hold_line
    ! would_rewrite_before_sync || echo "$NO_REWRITE"
}

# A node starts with all of its guards or not at all.
write_server_conf() {
    local lines
    ln -sfn "$shared/loading.acl" "$DATA/active.acl" || die "cannot write $DATA/active.acl: is the disk full?" # password_login.sh
    [ ! -e "$DATA/fenced" ] || write_closed_users
    lines=$(server_conf_lines) || die "cannot compose $DATA/server.conf"
    replace "$DATA/server.conf" "$lines"
}

# Sets `role` (a `replicaof` line, or nothing), `held` (confirm.sh), `stand_in` (newer_copy.sh) and `append_only`, and writes server.conf.
settle_role() {
    local restored='' primary=''
    role='' held='' stand_in=''
    [ ! -e "$DATA/server.conf" ] || [ -r "$DATA/server.conf" ] || die "cannot read $DATA/server.conf, which holds this node's role"
    # A restore has stopped all others, so for one start there is nobody to ask and nobody to wait for.
    [ ! -e "$DATA/restored" ] || restored=yes
    [ -n "$restored" ] || yield_to_newer_copy
    [ -n "$restored" ] || [ "$TOPOLOGY" != sentinel ] || is_standby || was_primary || yield_to_sentinels
    if [ "$TOPOLOGY" = cluster ]; then
        adopt_forgotten_promotion
        [ -n "$restored" ] || ! was_primary || held=yes
    elif [ ! -s "$DATA/server.conf" ]; then
        role="replicaof 127.0.0.1 1" # a blank primary would empty its replicas, so it waits until convergence gives it a role
    elif [ -n "$stand_in" ]; then
        role="replicaof $stand_in $LINK_PORT" held=yes
        remember stand_in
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
