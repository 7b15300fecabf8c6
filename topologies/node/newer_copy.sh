# A replica dials an address and copies whatever answers there. So no server starts here while a replica of this address has newer data
# than this node's files. That replica is promoted first (docs/decisions/who-may-be-primary.md).
. "$scripts/blank_member.sh"
START_ANYWAY=$DATA/start-anyway
PING_BYTES=64   # what the replication stream may carry without a write between two samples
HELLO_BYTES=256 # the same for each sentinel

# copy_view PEER: "STATE PEER OFFSET HISTORY keys|empty". The state is `silent`, `primary`, or `other` if it follows another node.
# One that follows this address or nobody is `synced`, or `stale` if it has not been in sync since its start.
copy_view() {
    ask admin "$1" "$PORT" INFO persistence replication keyspace | tr -d '\r' | {
        local name value state=silent offset=0 history=- content=empty
        while IFS=: read -r name value; do
            case $state,$name:$value in
                *,role:master) state=primary ;;
                *,master_host:"$ADDRESS") state=synced ;;
                *,master_host:127.0.0.1 | synced,master_link_down_since_seconds:-1) state=stale ;;
                *,master_host:*) state=other ;;
                *,slave_repl_offset:*) offset=$value ;;
                *,master_replid:*) history=$value ;;
                *,loading:1 | *,db[0-9]*) content=keys ;;
            esac
        done
        echo "$state $1 $offset $history $content"
    }
}

# copy_views PEERS: the most advanced first.
copy_views() {
    local peer
    { for peer in $1; do copy_view "$peer" & done; wait; } | sort -k 3,3nr -k 2,2
}

# first_in VIEWS PATTERN: the address in the first view that matches. False if there is none.
first_in() { printf '%s\n' "$1" | grep -E "$2" | head -n 1 | cut -d ' ' -f 2 | grep .; }

# replicas_of ID: their addresses, by the CLUSTER NODES on standard input. An empty address becomes "none".
replicas_of() { sed -nE "s/^[^ ]+ ([^:]*):[^ ]* [^ ]+ $1 .*/\1/p" | sed 's/^$/none/'; }

# A cluster moves replicas between shards. Addresses that the stack does not have may belong to strangers.
possible_followers() {
    local peer id
    id=$(grep -s myself "$DATA/nodes.conf" | cut -d ' ' -f 1)
    for peer in $SHARD_PEERS $([ -z "$id" ] || replicas_of "$id" < "$DATA/nodes.conf"); do
        case " $PEERS " in *" $peer "*) echo "$peer" ;; esac
    done | sort -u
}

# True when this node wrote an append-only file whose manifest is gone. A server then starts empty, and writes over the parts that are left.
# A running restore removes the manifest on purpose.
has_lost_its_log() { [ "$(last_append_only)" = yes ] && [ ! -e "$DATA/$MANIFEST" ] && [ ! -e "$DATA/fenced" ]; }

# True when a crash costs this node writes that its replicas have, or the spec asks it to wait for the failover in any case.
may_be_behind() {
    [ "$RESTART" = after-failover ] || has_lost_its_log || { [ "$RESTART" = never ] && [ "$(last_append_only)" != yes ]; }
}

# What this node would serve: its `log`, a `snapshot`, `nothing`, or files that a restore is `replacing`. In a cluster also `nameless` files
# without nodes.conf, and those of a `replica`, which may be from before its promotion. Empty if it cannot serve a full sync.
kind_of_files() {
    if [ -e "$DATA/fenced" ]; then
        ! was_primary || echo replacing
    elif ! was_primary; then
        [ "$TOPOLOGY" = cluster ] || return 0
        if [ -s "$DATA/nodes.conf" ]; then echo replica; elif has_files "$DATA"; then echo nameless; fi
    elif has_lost_its_log || ! has_files "$DATA"; then
        echo nothing
    elif [ "$(last_append_only)" != no ] && [ -e "$DATA/$MANIFEST" ]; then
        echo log
    else
        echo snapshot
    fi
}

# is_beyond_files KIND OFFSET HISTORY: true if the records on this volume (history.sh) show that a replica at that position has all that
# the files have, and in the case of a log more. A history that the volume has never seen is a later one.
is_beyond_files() {
    local latest bytes offset noise grown
    # shellcheck disable=SC2010 # the names are ids
    latest=$(ls -t "$HISTORIES" 2>/dev/null | grep -vF . | head -n 1)
    [ -n "$latest" ] || return
    [ -e "$HISTORIES/$3" ] || return 0
    read -r bytes _ offset noise < "$HISTORIES/$3" && [ -n "$noise" ] || return
    if [ "$1" = snapshot ] || [ "$bytes" -eq 0 ]; then # no log was written, whatever server.conf says
        [ "$3" = "$latest" ] && [ "$2" -ge "$offset" ]
        return
    fi
    grown=$(($(log_bytes "$DATA") - bytes))
    [ "$grown" -ge 0 ] || [ "$3" = "$latest" ] || return # the log was rewritten in a later history
    # Since the last sample, WAIT and PUBLISH may have added as much to the stream as the writes did.
    # shellcheck disable=SC2086 # one line for each sentinel
    [ "$2" -gt $((offset + grown + (grown > 0 ? grown : 0) + PING_BYTES + HELLO_BYTES * $(how_many "$(printf '%s\n' $SENTINELS)"))) ]
}

# newer_replica KIND VIEWS: the most advanced replica that is known to be newer than the files.
newer_replica() {
    local state peer offset history content
    printf '%s\n' "$2" | while read -r state peer offset history content; do
        case $state,$1,$content in
            synced,log,* | synced,snapshot,*) is_beyond_files "$1" "$offset" "$history" || continue ;;
            synced,nothing,keys | synced,nameless,keys | synced,replica,keys) ;;
            *) continue ;;
        esac
        echo "$peer" && break
    done
}

# why_not_start KIND VIEWS WAITED_SECONDS: what a start may destroy although no replica is known to be newer. False if there is nothing.
why_not_start() {
    local peer holders='^synced .* keys$'
    case $1 in
        nothing | nameless) holders='^(synced|stale) .* keys$' ;;
        log | replacing) may_be_behind || return ;;
        replica) holders='^stale .* keys$' && first_in "$2" "$holders" >/dev/null && forgotten_promotion >/dev/null || return ;;
    esac
    if peer=$(first_in "$2" "$holders"); then
        still_holds "$peer"
    elif peer=$(first_in "$2" ^silent) && case $1 in
        nothing) [ "$(declared_persistence)" = yes ] ;;
        nameless) [ "$3" -lt "$FAILOVER_BOUND_SECONDS" ] ;;
        *) false ;;
    esac; then
        echo "this node has lost its files, and $peer, which may hold the data, does not answer: start it (\`redis-topologies up --stack $STACK\`)"
    elif has_lost_its_log && ls "$DATA"/appendonlydir/*.aof >/dev/null 2>&1; then
        echo "the manifest of the append-only file is gone, and a server would write over the rest: put it back, or restore a backup"
    else
        return 1
    fi
}

still_holds() {
    local command=switchover
    [ "$TOPOLOGY" != cluster ] || command=repair
    echo "$1 still holds data: promote it, and give up what only this node has (\`redis-topologies $command --stack $STACK --accept-loss\`)"
}

is_replaced() { if [ "$TOPOLOGY" = cluster ]; then slots_taken_over; else [ -n "$(primary_elsewhere)" ]; fi; }

# True if every replica of the primary of that node answers and still follows this address, so that none was elected unseen.
has_all_siblings() {
    local nodes primary views
    nodes=$(ask admin "$1" "$PORT" CLUSTER NODES)
    primary=$(printf '%s\n' "$nodes" | grep myself,slave | cut -d ' ' -f 4)
    [ -n "$primary" ] || return
    views=$(copy_views "$(printf '%s\n' "$nodes" | replicas_of "$primary")")
    ! first_in "$views" '^(silent|primary|other)' >/dev/null
}

# take_over_unelected SUCCESSOR WAITED_SECONDS: a cluster that has lost half of its primaries elects nobody.
take_over_unelected() {
    [ "$2" -ge "$FAILOVER_BOUND_SECONDS" ] || return
    change "$1" "$PORT" has_all_siblings 'CLUSTER FAILOVER TAKEOVER' && say "$1 was not elected in $2 s, and takes over without votes"
}

# promote_stand_in SUCCESSOR VIEWS: plain replication has no failover. The others are repointed first, so that a start which is interrupted
# finds the same successor again. Sets `stand_in`.
promote_stand_in() {
    local peer
    ! first_in "$2" ^primary >/dev/null || return
    for peer in $PEERS; do [ "$peer" = "$1" ] || repoint "$peer" "$1" follows_me; done
    promote "$1" follows_me && stand_in=$1
}

# Returns when a server may start: another node has taken over, or no copy is at risk, or a person has given it up.
# A primary that may be behind waits in any case for as long as a failover takes, because its replicas may be slow to answer.
yield_to_newer_copy() {
    local kind began waited=0 patience=0 views successor reason said=''
    kind=$(kind_of_files)
    [ -z "$SHARD_PEERS" ] || ! was_primary || ! may_be_behind || patience=$FAILOVER_BOUND_SECONDS
    began=$(seconds)
    while [ -n "$kind" ] && [ ! -e "$START_ANYWAY" ]; do
        views=$(copy_views "$(possible_followers)")
        successor=$(newer_replica "$kind" "$views")
        if [ -n "$successor" ]; then reason=$(still_holds "$successor"); else reason=$(why_not_start "$kind" "$views" "$waited"); fi
        [ -n "$reason" ] || [ "$waited" -lt "$patience" ] || break
        ! is_replaced || { say "another node took over after $waited s" && break; }
        [ -n "$said" ] || { said=- && say "this node's files may be older than the data of ${successor:-its replicas}: waiting for a successor"; }
        case $TOPOLOGY,$successor in
            cluster,?*) take_over_unelected "$successor" "$waited" ;;
            replication,?*) promote_stand_in "$successor" "$views" && continue ;;
        esac
        if [ "$waited" -ge $((2 * FAILOVER_BOUND_SECONDS + PEERS_SECONDS)) ] && [ "$said" != "$reason" ]; then
            said=$reason
            say "no failover after $waited s, and $reason; or create $START_ANYWAY to give that data up"
        fi
        sleep 0.5
        waited=$(($(seconds) - began))
    done
    rm -f "$START_ANYWAY"
    [ "$kind" != nameless ] || keep_nameless_files
}

# For a node that starts as a replica, with an empty or older volume, although the sentinels name it as primary.
# They replace a primary that answers as a replica 20 s later than a silent one, so no server starts here until they have.
yield_to_sentinels() {
    local views
    [ "$(majority_of "$(reply_seconds=1 named_by_sentinels)")" = "$ADDRESS" ] || return 0
    views=$(copy_views "$PEERS")
    first_in "$views" ^synced >/dev/null && ! first_in "$views" ^primary >/dev/null || return 0
    say "the sentinels name this node as primary, but its volume is not that of a primary: waiting for a successor"
    await "$FAILOVER_BOUND_SECONDS" is_replaced || say "no failover after $FAILOVER_BOUND_SECONDS s: starting as a replica"
}

# With keys and without nodes.conf, a server claims their slots as a cluster of its own. That is of use only while no other node serves them.
keep_nameless_files() {
    local peer nodes=''
    for peer in $SHARD_PEERS $PEERS; do
        knows_all_slots "$peer" || continue
        nodes=$(ask admin "$peer" "$PORT" CLUSTER NODES | cut -d ' ' -f 2,3,9- | grep -E '^[^ ]+ [^ ]+ [0-9]') && break
    done
    [ "$(how_many "$nodes")" -gt 1 ] && ! printf '%s\n' "$nodes" | grep -qE "^$ADDRESS:|noaddr" || return 0
    is_pin_current && keep_pinned_files && rm -rf "$DATA/appendonlydir" "$DATA/dump.rdb"
}

# True when this node has copied the stand-in and has that copy on its disk, or has stopped following it.
has_copied_stand_in() {
    case $(me INFO persistence replication | tr -d '\r' | tr '\n' ' ') in
        '' | *aof_rewrite_in_progress:1* | *aof_rewrite_scheduled:1* | *"master_host:$stand_in "*master_link_status:down*) return 1 ;;
    esac
}

ask_for_role() {
    is_primary 127.0.0.1 && return
    change "$stand_in" "$PORT" is_primary "FAILOVER TO $ADDRESS $LINK_PORT TIMEOUT 2000" && await 2 is_primary 127.0.0.1
}

follows_stand_in() { [ "$(ask admin "$1" "$PORT" ROLE | sed -n 2p)" = "$stand_in" ]; }

# Applications of a plain replication know the primary by its address. FAILOVER pauses writes until this node has all of them.
take_role_back() {
    local peer
    until has_copied_stand_in; do
        alive || return
        sleep 0.1
    done
    await "$PEERS_SECONDS" ask_for_role || { say "$stand_in stays primary; \`redis-topologies up --stack $STACK\` brings the role back" && return; }
    me CONFIG REWRITE >/dev/null
    change "$stand_in" "$PORT" follows_me 'CONFIG REWRITE'
    for peer in $PEERS; do repoint "$peer" "$ADDRESS" follows_stand_in; done
    say "has copied the newer data of $stand_in, and is primary again"
}
