# A replica dials an address and copies whatever answers there. So no server starts here while a replica of this address has newer data
# than this node's files. That replica is promoted first (docs/decisions/who-may-be-primary.md).
# Begin to read at `yield_to_newer_copy`. Above it are its facts, then its decisions, then its actions.
. "$scripts/copies.sh"
. "$scripts/stand_in.sh"
. "$scripts/blank_member.sh"
START_ANYWAY=$DATA/start-anyway
WAITING=$RUN/waiting # why the node waits for a person, or empty; read by topologies/docker/containers/node_containers.py
PING_BYTES=64   # what the replication stream may carry without a write between two samples
HELLO_BYTES=256 # the same for each sentinel

# Facts

idle_bytes() { echo $((PING_BYTES + HELLO_BYTES * $(count_words "$SENTINELS"))); }

# Prints what is on the volume, as a list for `has_flag`. The decisions call it FILES.
#   appendonly=yes|no    The server ran with that setting last.
#   manifest, log-parts  The append-only file has its manifest, and at least one of its parts.
#   snapshot             There is a dump.rdb.
#   nodes.conf           The node knows who it is in a cluster.
#   fenced               A restore has not ended.
#   persistent           The spec keeps data on disk.
describe_files() {
    local files part
    files=appendonly=$(last_append_only)
    if [ -e "$DATA/$MANIFEST" ]; then files=$files,manifest; fi
    for part in "$DATA"/appendonlydir/*.aof; do
        if [ -e "$part" ]; then files=$files,log-parts; fi
        break
    done
    if [ -e "$DATA/dump.rdb" ]; then files=$files,snapshot; fi
    if [ -s "$DATA/nodes.conf" ]; then files=$files,nodes.conf; fi
    if [ -e "$DATA/fenced" ]; then files=$files,fenced; fi
    if [ "$(declared_persistence)" = yes ]; then files=$files,persistent; fi
    echo "$files"
}

# recorded_position HISTORY: prints what the volume has recorded of that replication id (history.sh).
#   none                        It has no record of any history.
#   unseen                      It has records, but none of this history.
#   damaged                     The record is not whole.
#   latest BYTES OFFSET NOISE   The last sample, which was taken in this history.
#   earlier BYTES OFFSET NOISE  The same for a history that another one has followed.
recorded_position() {
    local history="$1" latest bytes offset noise
    latest=$(latest_history)
    if [ -z "$latest" ]; then
        echo none
    elif [ ! -e "$HISTORIES/$history" ]; then
        echo unseen
    elif ! read -r bytes _ offset noise < "$HISTORIES/$history" || [ -z "$noise" ]; then
        echo damaged
    elif [ "$history" = "$latest" ]; then
        echo "latest $bytes $offset $noise"
    else
        echo "earlier $bytes $offset $noise"
    fi
}

# relation_to HISTORY: prints how the history of a restarted replica relates to this node's files.
#   whole    This node has ended it with a clean stop.
#   loading  The replica has not read its snapshot yet.
#   unknown  The replica cannot tell.
# Otherwise it is the first word of `recorded_position`.
relation_to() {
    local history="$1" record
    if [ "$history" = - ]; then
        echo unknown
    elif [ "$history" = loading ]; then
        echo loading
    elif has_flag "${continues:-}" "$history"; then
        echo whole
    else
        record=$(recorded_position "$history")
        echo "${record%% *}"
    fi
}

# True when the others name another node as the primary of this node's data.
is_replaced() {
    if [ "$TOPOLOGY" = cluster ]; then
        slots_taken_over
    else
        [ -n "$(primary_elsewhere)" ]
    fi
}

# has_all_siblings NODE: true if every replica of its primary answers and still follows this address, so that none was elected unseen.
has_all_siblings() {
    local node="$1" nodes primary_id siblings
    nodes=$(ask admin "$node" "$PORT" CLUSTER NODES)
    primary_id=$(printf '%s\n' "$nodes" | grep myself,slave | cut -d ' ' -f 4)
    [ -n "$primary_id" ] || return 1
    siblings=$(printf '%s\n' "$nodes" | replicas_of "$primary_id")
    ! has_copy "$(copy_views "$siblings")" 'silent primary other'
}

# Prints "ADDRESS FLAGS SLOTS" for each owner of slots, as told by the first peer that knows an owner for all of them.
slot_owners() {
    local peer
    for peer in $SHARD_PEERS $PEERS; do
        knows_all_slots "$peer" || continue
        if ask admin "$peer" "$PORT" CLUSTER NODES | cut -d ' ' -f 2,3,9- | grep -E '^[^ ]+ [^ ]+ [0-9]'; then
            return 0
        fi
    done
}

# Decisions

# has_lost_its_log FILES: true when the node wrote an append-only file whose manifest is gone. A server then starts empty, and writes
# over the parts that are left. A restore removes the manifest on purpose.
has_lost_its_log() {
    local files="$1"
    has_flag "$files" appendonly=yes && ! has_flag "$files" manifest fenced
}

# may_be_behind FILES: true when a crash costs this node writes that its replicas have, or the spec asks it to wait for the failover.
may_be_behind() {
    local files="$1"
    if has_lost_its_log "$files"; then
        return 0
    fi
    case $RESTART in
        after-failover) return 0 ;;
        never) ! has_flag "$files" appendonly=yes ;;
        *) return 1 ;;
    esac
}

# decide_kind_of_files LAST_ROLE FILES: what a server would serve here. The other decisions call that KIND.
decide_kind_of_files() {
    local last_role="$1" files="$2"
    if [ "$last_role" = primary ]; then
        decide_kind_of_primary "$files"
    elif [ "$TOPOLOGY" != cluster ] || has_flag "$files" fenced; then
        echo "harmless: it does not start as a primary"
    elif has_flag "$files" nodes.conf; then
        echo "replica: it was not a primary, but its files may be from before a promotion"
    elif has_flag "$files" manifest snapshot; then
        echo "nameless: it has data files, but no nodes.conf"
    else
        echo "harmless: it is blank, and withholds copies"
    fi
}

decide_kind_of_primary() {
    local files="$1"
    if has_flag "$files" fenced; then
        echo "replacing: it was primary, and a restore is replacing its files"
    elif has_lost_its_log "$files"; then
        echo "nothing: it was primary, and has lost its append-only file"
    elif ! has_flag "$files" manifest snapshot; then
        echo "nothing: it was primary, and has no data files"
    elif has_flag "$files" manifest && ! has_flag "$files" appendonly=no; then
        echo "log: it was primary, and has an append-only file"
    else
        echo "snapshot: it was primary, and has a snapshot"
    fi
}

# decide_by_state KIND STATE CONTENT: whether a copy (copies.sh) is `newer` than the files, or that is `unproven`.
# `compare` leaves the verdict to `decide_by_position`, and `compare-files` to `decide_by_files`.
decide_by_state() {
    local kind="$1" state="$2" content="$3"
    if [ "$state" = silent ]; then
        echo "unproven: it does not answer"
    elif [ "$state" = stale ] && is_among "$kind" 'log snapshot'; then
        echo "compare-files: it has restarted, and both have files"
    elif [ "$state" = stale ]; then
        echo "unproven: it has not been in sync since its start"
    elif [ "$state" != synced ]; then
        echo "unproven: it does not follow this node"
    elif is_among "$kind" 'log snapshot'; then
        echo "compare: both have a position"
    elif [ "$kind" = replacing ]; then
        echo "unproven: the files of a restore have no position"
    elif [ "$content" = keys ]; then
        echo "newer: it has keys, and this node has no files of a primary"
    else
        echo "unproven: it has no keys"
    fi
}

# decide_by_position KIND REPLICA_OFFSET LOG_BYTES RECORD…: whether a replica in sync is `newer` than the files, or that is `unproven`.
# RECORD… are the words of `recorded_position` for the replica's history.
decide_by_position() {
    local kind="$1" replica_offset="$2" log_bytes="$3" record="$4" recorded_bytes="${5:-}" recorded_offset="${6:-}" noise="${7:-0}"
    if [ "$record" = none ]; then
        echo "unproven: the volume has no record of its own position"
    elif [ "$record" = damaged ]; then
        echo "unproven: the volume's record of that history is damaged"
    elif [ "$record" = unseen ]; then
        echo "newer: the volume has never seen its history, which is therefore a later one"
    elif [ "$kind" = snapshot ] || [ "$recorded_bytes" -eq 0 ]; then # no log was written, whatever server.conf says
        decide_against_snapshot "$replica_offset" "$record" "$recorded_offset"
    else
        decide_against_log "$replica_offset" "$record" "$recorded_offset" $((log_bytes - recorded_bytes)) "$noise"
    fi
}

# decide_by_files KIND RELATION REPLICA_OFFSET LOG_BYTES RECORD…: whether a restarted replica is `newer` than the files, that is
# `unproven`, or it is `doubtful`: it may be newer, but also much older. RECORD… is `recorded_position` of the volume's latest history.
decide_by_files() {
    local kind="$1" relation="$2" replica_offset="$3" log_bytes="$4" record="$5" recorded_bytes="${6:-}" recorded_offset="${7:-}"
    if [ "$record" != latest ]; then
        echo "unproven: the volume has no whole record of its own position"
    elif [ "$relation" = loading ]; then
        echo "doubtful: it has restarted, and is loading its snapshot"
    elif [ "$relation" = unseen ] && [ "$kind" = snapshot ] && [ "$replica_offset" -le "$recorded_offset" ]; then
        echo "unproven: it has restarted from an earlier snapshot" # With snapshots, each history continues the offsets.
    elif [ "$relation" = unseen ]; then
        echo "doubtful: it has restarted with a history that the volume has never seen"
    elif [ "$relation" = whole ]; then
        echo "unproven: this node has stopped cleanly with all of that history"
    elif [ "$relation" != latest ]; then
        echo "unproven: it has restarted, and its files are not known to be of this node's latest history"
    elif [ "$kind" = snapshot ] || [ "$recorded_bytes" -eq 0 ]; then
        decide_against_snapshot "$replica_offset" "$record" "$recorded_offset"
    elif [ $((replica_offset + $(idle_bytes))) -lt "$recorded_offset" ]; then # A rewrite shortens a log too, and loses nothing.
        echo "unproven: it has restarted at offset $replica_offset, before this node's last sample at $recorded_offset"
    else # After a power cut the last sample may be old, so any noise may have come since.
        decide_against_log "$replica_offset" "$record" "$recorded_offset" $((log_bytes - recorded_bytes)) "$ENDLESS"
    fi
}

# A snapshot has at most what the server had at its last sample. A replica that has reached that offset has all of it.
decide_against_snapshot() {
    local replica_offset="$1" record="$2" recorded_offset="$3"
    if [ "$record" != latest ]; then
        echo "unproven: its history is earlier than that of the snapshot"
    elif [ "$replica_offset" -ge "$recorded_offset" ]; then
        echo "newer: its offset $replica_offset has reached $recorded_offset, the most that the snapshot can have"
    else
        echo "unproven: its offset $replica_offset is below $recorded_offset, which the snapshot may have"
    fi
}

# A log holds no offset. Its end is the offset of the last sample, plus what the log has grown by since then.
# A replica is newer only if it is further beyond that end than messages which are no writes can explain.
decide_against_log() {
    local replica_offset="$1" record="$2" recorded_offset="$3" grown_bytes="$4" noise="$5" log_end margin
    if [ "$grown_bytes" -lt 0 ] && [ "$record" != latest ]; then
        echo "unproven: the log was rewritten in a later history"
        return
    fi
    log_end=$((recorded_offset + grown_bytes))
    margin=$(idle_bytes)
    if [ "$grown_bytes" -gt 0 ]; then # WAIT and PUBLISH may have gone on as in the last samples, up to as much as the writes
        margin=$((margin + (noise < grown_bytes ? noise : grown_bytes)))
    fi
    if [ "$replica_offset" -gt $((log_end + margin)) ]; then
        echo "newer: its offset $replica_offset is more than $margin bytes beyond the end of the log at $log_end"
    else
        echo "unproven: its offset $replica_offset is at most $margin bytes beyond the end of the log at $log_end"
    fi
}

# decide_start KIND FILES VIEWS WAITED_SECONDS: `start` or `wait`, when no copy is proven to be newer. A start may still destroy data.
# The reason for `wait` tells a person what to do.
decide_start() {
    local kind="$1" files="$2" views="$3" waited="$4" holder silent_peer
    if is_among "$kind" 'log replacing' && ! may_be_behind "$files"; then
        echo "start: no replica is proven to be newer, and it need not wait for a failover"
    elif [ "$kind" = replica ] && ! has_flag "$files" before-promotion; then
        echo "start: no replica is proven to be newer, and none has keys from a later promotion"
    elif holder=$(first_holder "$kind" "$views"); then
        echo "wait: $(advise_promotion "$holder")"
    elif silent_peer=$(first_copy "$views" silent) && awaits_silent_peers "$kind" "$files" "$waited"; then
        echo "wait: this node has lost its files, and $silent_peer, which may hold the data, does not answer:" \
            "start it (\`redis-topologies up --stack $STACK\`)"
    elif [ "$kind" != replica ] && has_lost_its_log "$files" && has_flag "$files" log-parts; then
        echo "wait: the manifest of the append-only file is gone, and a server would write over the rest: put it back, or restore a backup"
    else
        echo "start: no replica that answers has keys which may be newer"
    fi
}

# first_holder KIND VIEWS: prints the most advanced node whose keys may be newer than such files. False if there is none.
first_holder() {
    local kind="$1" views="$2"
    case $kind in
        nothing | nameless) first_copy "$views" 'synced stale' keys ;;
        replica) first_copy "$views" stale keys ;;
        *) first_copy "$views" synced keys ;;
    esac
}

# awaits_silent_peers KIND FILES WAITED_SECONDS: true when a node that does not answer may have the only copy of the data.
awaits_silent_peers() {
    local kind="$1" files="$2" waited="$3"
    case $kind in
        nothing) has_flag "$files" persistent ;;
        nameless) [ "$waited" -lt "$FAILOVER_BOUND_SECONDS" ] ;;
        *) return 1 ;;
    esac
}

advise_promotion() {
    local holder="$1" command=switchover
    if [ "$TOPOLOGY" = cluster ]; then
        command=repair
    fi
    echo "$holder still holds data: promote it, and give up what only this node has" \
        "(\`redis-topologies $command --stack $STACK --accept-loss\`)"
}

# decide_as_named_primary VIEWS: `start` or `wait`, for a node that would start as a replica although the sentinels name it as primary.
decide_as_named_primary() {
    local views="$1"
    if has_copy "$views" primary; then
        echo "start: another node is primary already"
    elif has_copy "$views" synced; then
        echo "wait: a replica in sync can take over"
    else
        echo "start: no replica could take over"
    fi
}

# decide_on_nameless_files OWNERS: `load` or `set-aside`, by `slot_owners`. A server that has keys and no nodes.conf claims their slots
# as a cluster of its own. That is of use only while no other node serves them.
decide_on_nameless_files() {
    local owners="$1"
    if [ "$(how_many "$owners")" -le 1 ]; then
        echo "load: no peer knows a cluster that serves all slots"
    elif printf '%s\n' "$owners" | grep -qE "^$ADDRESS:|noaddr"; then
        echo "load: some slots belong to this address, or to a node without one"
    else
        echo "set-aside: other nodes serve all slots"
    fi
}

# Actions

# judge_copies KIND VIEWS: prints "VERDICT PEER: REASON" for each copy, in the order of the views.
judge_copies() {
    local kind="$1" views="$2" state peer offset history content record decision
    [ -n "$views" ] || return 0
    printf '%s\n' "$views" | while read -r state peer offset history content; do
        decision=$(decide_by_state "$kind" "$state" "$content")
        if [ "${decision%%: *}" = compare ]; then
            # shellcheck disable=SC2046 # one argument for each word of the record
            decision=$(decide_by_position "$kind" "$offset" "$(log_bytes "$DATA")" $(recorded_position "$history"))
        elif [ "${decision%%: *}" = compare-files ]; then
            record=$(recorded_position "$(latest_history)")
            # shellcheck disable=SC2086 # one argument for each word of the record
            decision=$(decide_by_files "$kind" "$(relation_to "$history")" "$offset" "$(log_bytes "$DATA")" $record)
        fi
        echo "${decision%%: *} $peer: ${decision#*: }"
    done
}

# first_judged VERDICT JUDGEMENTS: prints the most advanced replica with that verdict, or nothing.
first_judged() {
    local wanted="$1" judgements="$2" verdict peer
    printf '%s\n' "$judgements" | while read -r verdict peer _; do
        if [ "$verdict" = "$wanted" ]; then
            echo "${peer%:}"
            break
        fi
    done
}

say_judgements() {
    local judgements="$1" verdict peer reason
    printf '%s\n' "$judgements" | while read -r verdict peer reason; do
        case $verdict in
            newer) say "the copy on ${peer%:} is newer than this node's files, because $reason" ;;
            doubtful) say "the copy on ${peer%:} may be newer than this node's files, because $reason" ;;
            unproven) say "the copy on ${peer%:} is not proven to be newer than this node's files, because $reason" ;;
        esac
    done
}

# judge_start KIND VIEWS JUDGEMENTS WAITED_SECONDS: prints `start` or `wait`, and the reason.
# The files are looked at in each round, because a person may put them back meanwhile.
judge_start() {
    local kind="$1" views="$2" judgements="$3" waited="$4" holder files
    holder=$(first_judged newer "$judgements")
    if [ -z "$holder" ] && ! has_copy "$views" synced; then # a replica in sync shows which history is the current one
        holder=$(first_judged doubtful "$judgements")
    fi
    if [ -n "$holder" ]; then
        echo "wait: $(advise_promotion "$holder")"
        return
    fi
    files=$(describe_files)
    if [ "$kind" = replica ] && has_copy "$views" stale keys && forgotten_promotion >/dev/null; then
        files=$files,before-promotion
    fi
    decide_start "$kind" "$files" "$views" "$waited"
}

# take_over_unelected SUCCESSOR WAITED_SECONDS: a cluster that has lost half of its primaries elects nobody.
take_over_unelected() {
    local successor="$1" waited="$2"
    [ "$waited" -ge "$FAILOVER_BOUND_SECONDS" ] || return 1
    change "$successor" "$PORT" has_all_siblings 'CLUSTER FAILOVER TAKEOVER' || return 1
    say "$successor was not elected in $waited s, and takes over without votes"
}

has_loaded_and_follows_me() {
    local node="$1"
    follows_me "$node" && [ "$(ask admin "$node" "$PORT" INFO persistence | field loading)" = 0 ]
}

# Nobody elects a replica that has not been in sync since its start (promotion.sh), unless this node vouches for its files.
nominate_restarted() {
    local successor="$1" priority
    if [ "$TOPOLOGY" = cluster ]; then
        change "$successor" "$PORT" has_loaded_and_follows_me 'CLUSTER FAILOVER FORCE'
    elif [ "$TOPOLOGY" = sentinel ]; then
        priority=$(declared_value replica-priority)
        change "$successor" "$PORT" has_loaded_and_follows_me "CONFIG SET replica-priority ${priority:-$DEFAULT_PRIORITY}"
    fi
}

# await_safe_start KIND LEAST_SECONDS: returns when no copy is at risk and that time has passed, when another node has taken over, or
# when a person has given the data up. Sets `stand_in` (role.sh).
await_safe_start() {
    local kind="$1" least_seconds="$2" began waited=0 views judgements successor decision has_said_why='' said_advice=''
    began=$(seconds)
    until [ -e "$START_ANYWAY" ]; do
        views=$(copy_views "$(possible_followers)")
        judgements=$(judge_copies "$kind" "$views")
        successor=$(first_judged newer "$judgements")
        decision=$(judge_start "$kind" "$views" "$judgements" "$waited")

        if [ "${decision%%: *}" = start ] && [ "$waited" -ge "$least_seconds" ]; then
            say_judgements "$judgements"
            say "the server may start, because ${decision#*: }"
            return
        fi
        if is_replaced; then
            say "another node took over after $waited s"
            return
        fi
        if [ -z "$has_said_why" ]; then
            has_said_why=yes
            say_judgements "$judgements"
            say "this node's files may be older than the data of ${successor:-its replicas}: waiting for a successor"
        fi

        if printf '%s\n' "$views" | grep -qF "stale $successor "; then
            nominate_restarted "$successor"
        fi
        # Under Sentinel, the sentinels promote the successor.
        if [ -n "$successor" ] && [ "$TOPOLOGY" = cluster ]; then
            take_over_unelected "$successor" "$waited"
        elif [ -n "$successor" ] && [ "$TOPOLOGY" = replication ] && promote_stand_in "$successor" "$views"; then
            # shellcheck disable=SC2034 # `settle_role` reads it
            stand_in=$successor
            learn_reach_of_pin # The stand-in may be a replica again before the first review.
            continue
        fi

        if [ "$waited" -ge $((2 * FAILOVER_BOUND_SECONDS + PEERS_SECONDS)) ] && [ "$decision" != "$said_advice" ]; then
            said_advice=$decision
            say "no failover after $waited s, and ${decision#*: }; or create $START_ANYWAY to give that data up"
            echo "${decision#*: }" > "$WAITING"
        fi
        sleep 0.5
        waited=$(($(seconds) - began))
    done
    say "the server may start, because somebody has created $START_ANYWAY"
}

# Moves the data files to the kept files if other nodes serve their slots, so that the server starts blank.
keep_nameless_files() {
    local decision
    decision=$(decide_on_nameless_files "$(slot_owners)")
    if [ "${decision%%: *}" = load ]; then
        say "the data files are loaded although nodes.conf is missing, because ${decision#*: }"
    elif is_pin_current && keep_pinned_files; then
        rm -rf "$DATA/appendonlydir" "$DATA/dump.rdb"
        say "the data files are not loaded, because nodes.conf is missing and ${decision#*: }"
    fi
}

# yield_to_newer_copy LAST_ROLE: returns when a server may start on this volume.
yield_to_newer_copy() {
    local last_role="$1" files decision kind least_seconds=0
    files=$(describe_files)
    decision=$(decide_kind_of_files "$last_role" "$files")
    kind=${decision%%: *}
    # The replicas may be slow to answer, so such a primary waits in any case for as long as a failover takes.
    if [ "$last_role" = primary ] && [ -n "$SHARD_PEERS" ] && may_be_behind "$files"; then
        least_seconds=$FAILOVER_BOUND_SECONDS
    fi
    if [ "$kind" != harmless ]; then
        say "this node looks for a newer copy, because ${decision#*: }"
        await_safe_start "$kind" "$least_seconds"
        true > "$WAITING"
    fi
    rm -f "$START_ANYWAY"
    if [ "$kind" = nameless ]; then
        keep_nameless_files
    fi
}

# For a node that starts as a replica, with an empty or older volume, although the sentinels name it as primary.
# They replace a primary that answers as a replica 20 s later than a silent one, so no server starts here until they have.
yield_to_sentinels() {
    local named decision situation="the sentinels name this node as primary, but its volume is not that of a primary"
    named=$(reply_seconds=1 named_by_sentinels)
    [ "$(majority_of "$named")" = "$ADDRESS" ] || return 0
    decision=$(decide_as_named_primary "$(copy_views "$PEERS")")
    if [ "${decision%%: *}" = start ]; then
        say "$situation: not waiting, because ${decision#*: }"
        return
    fi
    say "$situation: waiting for a successor, because ${decision#*: }"
    if ! await "$FAILOVER_BOUND_SECONDS" is_replaced; then
        say "no failover after $FAILOVER_BOUND_SECONDS s: starting as a replica"
    fi
}
