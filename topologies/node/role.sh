# Decides the role with which a data node starts, and writes server.conf. The server keeps its role in its own files (nodes.conf, replicaof).
# Begin to read at `settle_role`. It leaves two variables of the supervisor for `complete_start` (confirm.sh):
#   held      `yes` if the server starts with its writes refused
#   stand_in  the replica that this node has promoted in its place (stand_in.sh)
. "$scripts/who_is_primary.sh"
. "$scripts/forgotten_promotion.sh"
. "$scripts/open_imports.sh"
. "$scripts/shard_ids.sh"
FOLLOW_NOBODY='replicaof 127.0.0.1 1'

# Facts

declared_value() {
    local parameter="$1"
    sed -n "s/^$parameter //p" "$shared/declared.conf" | tail -n 1
}

# Prints the `replicaof` line of the last run, or nothing for a primary.
kept_role() {
    if is_standby; then # standby.sh chooses whom it follows
        echo "$FOLLOW_NOBODY"
        return
    fi
    # The port of the primary changes when TLS is switched, but the placeholder for nobody stays.
    in_present_subnet "$DATA/server.conf" | sed -nE \
        -e '/^(replicaof|slaveof) 127.0.0.1 1$/{p;q;}' \
        -e "s/^(replicaof|slaveof) ([^ ]+) .*/replicaof \2 $LINK_PORT/p"
}

was_primary() {
    if [ "$TOPOLOGY" = cluster ]; then
        # "<id> <address> myself,master - 0 0 <epoch> connected 0-5460": slots begin at the ninth word.
        grep 'myself,master' "$DATA/nodes.conf" 2>/dev/null | cut -d ' ' -f 9- | grep -q .
    else
        [ -s "$DATA/server.conf" ] && [ -z "$(kept_role)" ]
    fi
}

# The same as `kept_role`, but also nothing in a cluster and on a new volume.
saved_role_line() {
    if [ "$TOPOLOGY" != cluster ] && [ -s "$DATA/server.conf" ]; then
        kept_role
    fi
}

# last_role SAVED_ROLE_LINE: prints `primary`, `replica` or `blank`. In a cluster, every node without slots counts as a replica.
last_role() {
    local saved_line="$1"
    if [ "$TOPOLOGY" = cluster ]; then
        if was_primary; then echo primary; else echo replica; fi
    elif [ ! -s "$DATA/server.conf" ]; then
        echo blank
    elif [ -n "$saved_line" ]; then
        echo replica
    else
        echo primary
    fi
}

# A restore has stopped the other nodes, and has emptied the replicas.
has_cluster_role() { [ -e "$DATA/restored" ] || was_primary || grep -qs myself,slave "$DATA/nodes.conf"; }

# Prints the value of `appendonly` with which the server ran last, or nothing on a new volume.
last_append_only() { sed -n 's/^appendonly //p' "$DATA/server.conf" 2>/dev/null | tail -n 1; }

# Prints which form of the data was written last: `log`, `snapshot`, `only-snapshot` if there is no log, or `nothing`.
newest_data() {
    local log
    # shellcheck disable=SC2012 # the server names these files
    log=$(ls -t "$DATA"/appendonlydir/*.aof 2>/dev/null | head -n 1)
    if [ -z "$log" ] && [ -e "$DATA/dump.rdb" ]; then
        echo only-snapshot
    elif [ -z "$log" ]; then
        echo nothing
    elif [ ! -e "$DATA/dump.rdb" ] || [ "$log" -nt "$DATA/dump.rdb" ]; then
        echo log
    else
        echo snapshot
    fi
}

# Decisions

# decide_role LAST_ROLE OCCASION STAND_IN: OCCASION is `restored` for the first start after a restore, and else `ordinary`.
#   saved     The server takes the role that its files name.
#   held      It starts as primary with its writes refused.
#   ask       It follows the primary that the others name, and is held if they name none.
#   stand-in  It follows its stand-in, and is held, because it takes the role back.
#   blank     It follows nobody until convergence gives it a role.
decide_role() {
    local last_role="$1" occasion="$2" promoted="$3"
    if [ "$last_role" = blank ]; then
        echo "blank: it has no role yet, and a blank primary would empty its replicas"
    elif [ -n "$promoted" ]; then
        echo "stand-in: $promoted has newer data"
    elif [ "$last_role" = replica ]; then
        echo "saved: it was not a primary"
    elif [ "$occasion" = restored ]; then
        echo "saved: a restore has stopped all other nodes"
    elif [ "$TOPOLOGY" = standalone ]; then
        echo "saved: no other node can have replaced it"
    elif [ "$TOPOLOGY" = cluster ]; then
        echo "held: it was primary, and may have been replaced"
    else
        echo "ask: it was primary, and may have been replaced"
    fi
}

# decide_append_only DECLARED LAST NEWEST_DATA: the value of `appendonly` with which the server starts.
# Convergence switches it only in running servers. A server that starts with `yes` and has no append-only file is empty, and overwrites
# its snapshot. One that starts with `no` loads a snapshot that may be old.
decide_append_only() {
    local declared="$1" last="$2" newest="$3"
    if [ "${last:-$declared}" = yes ] && [ "$newest" = only-snapshot ]; then
        echo "no: a snapshot is all that it has"
    elif [ -n "$last" ]; then
        echo "$last: its last run had that value"
    elif [ "$newest" = log ]; then
        echo "yes: its append-only file is the newest data"
    else
        echo "$declared: that is declared"
    fi
}

# The lines of server.conf. These functions only print, because they run in a subshell.

# Settings of this node alone: its identity, its certificate, its ports and the address that it announces.
own_lines() {
    local title
    title=$(identity) || return 1
    printf 'proc-title-template "%s"\n' "$title"
    if [ "$TOPOLOGY" = cluster ]; then
        cluster_port_lines
    else
        printf 'replica-announce-ip %s\nreplica-announce-port %s\n' "$ADDRESS" "$LINK_PORT"
    fi
    certificate_lines
}

cluster_port_lines() {
    local plain_port="$PORT" tls_port=$((PORT + ${TLS_PORT_OFFSET:-1}))
    if [ "$TLS_MODE" = required ]; then
        plain_port=0
    fi
    printf 'port %s\ncluster-announce-port %s\n' "$plain_port" "$plain_port"
    printf 'cluster-announce-ip %s\ncluster-announce-bus-port %s\n' "$ADDRESS" "$BUS_PORT"
    if [ "$TLS_MODE" != off ]; then
        printf 'tls-port %s\ncluster-announce-tls-port %s\n' "$tls_port" "$tls_port"
    fi
}

persistence_lines() {
    local append_only="$1"
    if [ -n "$append_only" ]; then
        printf 'appendonly %s\n' "$append_only"
    fi
    # A node that is declared to keep only a log, and starts without one, would save nothing until the next `up`.
    if [ "$append_only" = no ] && [ "$(declared_value appendonly)" = yes ] && [ "$(save_points "$shared/declared.conf")" = no ]; then
        echo 'save 60 1'
    fi
}

guard_lines() {
    local is_held="$1"
    # Nothing is evicted before the data was compared with the backup. The limit returns in topologies/operations/converge/closed_nodes.py.
    if [ -e "$DATA/fenced" ]; then
        printf 'aclfile %s/fenced.acl\nmaxmemory 0\n' "$DATA"
    fi
    promotion_bar || return 1
    if [ "$TOPOLOGY" = cluster ] && ! has_cluster_role; then
        withholding_lines
    fi
    if [ -n "$is_held" ]; then
        hold_line
    fi
    if would_rewrite_before_sync; then
        echo "$NO_REWRITE"
    fi
}

server_conf_lines() {
    local role_line="$1" is_held="$2" append_only="$3"
    if [ -n "$role_line" ]; then
        printf '%s\n' "$role_line"
    fi
    printf 'include %s/declared.conf\n' "$shared"
    own_lines || return 1
    persistence_lines "$append_only"
    guard_lines "$is_held"
}

# Actions

# Applications are locked out until a restore has ended, whatever restarts meanwhile (topologies/servers/closed_for_restore.py).
# Replicas, sentinels and the restore itself need the other users. `backup` must not copy half a restore.
write_closed_users() {
    local users
    local turn_off_applications='/^user (default|admin|replication|sentinel|monitor|backup) /!s/^user ([^ ]+) .*/user \1 reset off/'
    local forbid_backups='s/^user backup .*/& -psync -sync/'
    users=$(without_revoked "$shared/loading.acl" | sed -E -e "$turn_off_applications" -e "$forbid_backups") || users=''
    [ -n "$users" ] || die "cannot read $shared/loading.acl" # a server without users would let everybody in
    replace "$DATA/fenced.acl" "$users"
    say "a restore has not ended: applications are kept out"
}

# with_write_ban FILE: prints the path of that ACL file, or of a copy with the saved ban for each user and each selector.
# `default` replays the append-only file, and gets the ban afterwards (password_login.sh).
with_write_ban() {
    local file="$1" rules users
    rules=$(write_ban_rules)
    if [ -z "$rules" ]; then
        echo "$file"
        return
    fi
    users=$(sed -e '/^user default /b' -e "s/)/ $rules)/g" -e "/^user /s/\$/ $rules/" "$file")
    [ -n "$users" ] || die "cannot read $file" # a server without users would let everybody in
    replace "$RUN/loading.acl" "$users"
    echo "$RUN/loading.acl"
}

# write_server_conf ROLE_LINE IS_HELD: a node starts with all of its guards or not at all.
write_server_conf() {
    local role_line="$1" is_held="$2" declared decision append_only users lines
    declared=$(declared_value appendonly)
    decision=$(decide_append_only "$declared" "$(last_append_only)" "$(newest_data)")
    append_only=${decision%%: *}
    if [ "$append_only" != "$declared" ]; then
        say "starting with appendonly $append_only, because ${decision#*: }; the next \`pulumi up\` switches to $declared"
    fi
    users=$(users_at_start loading.acl) || die "cannot prepare the users"
    ln -sfn "$(with_write_ban "$users")" "$DATA/active.acl" || die "cannot write $DATA/active.acl: is the disk full?" # password_login.sh
    if [ -e "$DATA/fenced" ]; then
        write_closed_users
    fi
    lines=$(server_conf_lines "$role_line" "$is_held" "$append_only") || die "cannot compose $DATA/server.conf"
    replace "$DATA/server.conf" "$lines"
}

# Waits until a start destroys no newer data.
yield_to_others() {
    yield_to_newer_copy "$(last_role "$(saved_role_line)")"
    if [ "$TOPOLOGY" = sentinel ] && ! is_standby && ! was_primary; then
        yield_to_sentinels
    fi
}

# take_role DECISION SAVED_ROLE_LINE STAND_IN: writes server.conf as `decide_role` says, and sets `held`.
take_role() {
    local verdict="${1%%: *}" reason="${1#*: }" saved_line="$2" promoted="$3" role_line='' primary=''
    if [ "$verdict" = ask ]; then
        primary=$(primary_elsewhere)
    fi
    if [ "$verdict" = blank ]; then
        role_line=$FOLLOW_NOBODY
        say "starting as a replica of nobody, because $reason"
    elif [ "$verdict" = stand-in ]; then
        role_line="replicaof $promoted $LINK_PORT"
        held=yes
        remember stand_in
        say "starting as a replica until it has copied its stand-in, because $reason"
    elif [ "$verdict" = saved ]; then
        role_line=$saved_line
        say "starting with the role that its files name, because $reason"
    elif [ -n "$primary" ]; then
        role_line="replicaof $primary $LINK_PORT"
        say "$primary is primary now: starting as its replica"
    else
        held=yes
        say "starting as primary with writes refused, because $reason"
    fi
    write_server_conf "$role_line" "$held"
}

settle_role() {
    local occasion=ordinary saved_line decision
    held=''
    stand_in=''
    if [ -e "$DATA/server.conf" ] && [ ! -r "$DATA/server.conf" ]; then
        die "cannot read $DATA/server.conf, which holds this node's role"
    fi
    if [ -e "$DATA/restored" ]; then # A restore has stopped all others, so there is nobody to ask and nobody to wait for.
        occasion=restored
    else
        yield_to_others
    fi
    if [ "$TOPOLOGY" = cluster ]; then
        adopt_forgotten_promotion
        abandon_open_imports
        align_shard_ids
    fi
    saved_line=$(saved_role_line) || die "cannot read the role from $DATA/server.conf"
    decision=$(decide_role "$(last_role "$saved_line")" "$occasion" "$stand_in")
    take_role "$decision" "$saved_line" "$stand_in"
    rm -f "$DATA/restored" || die "cannot remove $DATA/restored"
}

# With these lines `up` knows whether another start would change anything (topologies/operations/converge/due_restarts.py).
note_declared_parameters() {
    grep -v '^masterauth ' "$shared/declared.conf" > "$RUN/started-with" || die "cannot write to $RUN"
}

# Records on the volume its stack, node, engine, limits and address index, for the checks in topologies/provision/.
# The volume's labels cannot change, so they may be outdated.
write_identity() {
    local version databases
    version=$("$(server_binary)" --version) || die "the server does not tell its version"
    version=${version#*v=}
    if [ "$TOPOLOGY" = cluster ]; then
        databases=$(declared_value cluster-databases)
        databases=${databases:-1}
    else
        databases=$(declared_value databases)
        databases=${databases:-16}
    fi
    replace "$DATA/identity" "$(
        printf 'stack=%s\ntopology=%s\nnode=%s\nshards=%s\n' "$STACK" "$TOPOLOGY" "$NODE" "$SHARDS"
        printf 'engine=%s\nversion=%s\ndatabases=%s\nindex=%s\n' "$ENGINE" "${version%% *}" "$databases" "${INDEX:-}"
        sed -n 's/^maxmemory /maxmemory=/p' "$shared/declared.conf"
        printf 'persistence=%s\nimage=%s\nmodules=%s\n' "$(declared_persistence)" "${IMAGE:-}" "${MODULES:-}"
    )"
}
