# Choosing, promoting and repointing the replicas of this node, for a handover (handover.sh) and after a crash (crash.sh).
# HISTORY is the replication id of this node, and OFFSET what a successor must have reached.

role_of() {
    local node="$1"
    ask admin "$node" "$PORT" ROLE | head -n 1
}

is_primary() {
    local node="$1"
    [ "$(role_of "$node")" = master ]
}

follows_me() {
    local node="$1"
    case $(ask admin "$node" "$PORT" ROLE | tr '\n' ' ') in
        "slave $ADDRESS "*) return 0 ;;
        *) return 1 ;;
    esac
}

# replica_view HISTORY OFFSET ADDRESS: nothing if that node is silent or follows another one.
# "synced ADDRESS OFFSET PRIORITY UPTIME LINK" if it may take over, else "unfit ADDRESS REASON" or "primary ADDRESS".
replica_view() {
    local last_history="$1" last_offset="$2" replica="$3"
    ask admin "$replica" "$PORT" INFO server persistence replication | {
        local separators name value followed='' offset=-1 priority=0 uptime=0 link='' flaw=''
        separators=$(printf ':\r')
        while IFS=$separators read -r name value _; do
            case $name:$value in
                role:master) echo "primary $replica" ;;
                master_host:*) followed=$value ;;
                master_link_status:*) link=$value ;;
                slave_repl_offset:*) offset=$value ;;
                slave_priority:*) priority=$value ;;
                uptime_in_seconds:*) uptime=$value ;;
                master_replid:"$last_history") ;;
                master_replid:* | loading:1 | master_sync_in_progress:1 | master_link_down_since_seconds:-1) flaw=$name:$value ;;
            esac
        done
        [ "$followed" = "$ADDRESS" ] || return 0
        if [ "$TOPOLOGY" != replication ]; then
            [ "$priority" -gt 0 ] || flaw=priority:0
        fi
        [ "$offset" -ge "$last_offset" ] || flaw=offset:$offset
        if [ -z "$flaw" ]; then
            echo "synced $replica $offset $priority $uptime $link"
        else
            echo "unfit $replica $flaw"
        fi
    }
}

# is_synced HISTORY OFFSET ADDRESS
is_synced() {
    local history="$1" offset="$2" replica="$3"
    case $(replica_view "$history" "$offset" "$replica") in
        synced*) return 0 ;;
        *) return 1 ;;
    esac
}

# set_role NODE CHECK ARGUMENTS: REPLICAOF, saved in the same transaction, so that a node which stops just then has both or neither.
# Sentinels also disconnect the clients, so that they ask for the roles again.
set_role() {
    local node="$1" check="$2" command="REPLICAOF $3"
    if [ "$TOPOLOGY" = sentinel ]; then
        change "$node" "$PORT" "$check" MULTI "$command" 'CONFIG REWRITE' 'CLIENT KILL TYPE normal' 'CLIENT KILL TYPE pubsub' EXEC
    else
        change "$node" "$PORT" "$check" MULTI "$command" 'CONFIG REWRITE' EXEC
    fi
}

# promote NODE CHECK: true when that node is primary afterwards.
promote() {
    local node="$1" check="$2"
    set_role "$node" "$check" 'NO ONE' && is_primary "$node"
}

# repoint NODE PRIMARY CHECK
repoint() {
    local node="$1" primary="$2" check="$3"
    set_role "$node" "$check" "$primary $LINK_PORT"
}

needs_repointing() {
    local successor="$1" replica="$2"
    follows_me "$replica" || return 1
    is_primary "$successor" || follows_me "$successor"
}

# repoint_replicas SUCCESSOR NODE…: lets those that still follow this node follow the successor.
repoint_replicas() (
    local successor="$1" replica
    shift
    for replica; do
        if [ "$replica" != "$successor" ]; then
            repoint "$replica" "$successor" "needs_repointing $successor" &
        fi
    done
    wait
)
