# Choosing, promoting and repointing the replicas of this node, for a handover (handover.sh) and after a crash (crash.sh).
# HISTORY is the replication id of this node, and OFFSET what a successor must have reached.

role_of() { ask admin "$1" "$PORT" ROLE | head -n 1; }

is_primary() { [ "$(role_of "$1")" = master ]; }

follows_me() {
    case $(ask admin "$1" "$PORT" ROLE | tr '\n' ' ') in "slave $ADDRESS "*) ;; *) return 1 ;; esac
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
        [ "$priority" -gt 0 ] || [ "$TOPOLOGY" = replication ] || flaw=priority:0
        [ "$offset" -ge "$last_offset" ] || flaw=offset:$offset
        if [ -z "$flaw" ]; then echo "synced $replica $offset $priority $uptime $link"; else echo "unfit $replica $flaw"; fi
    }
}

# is_synced HISTORY OFFSET ADDRESS
is_synced() { case $(replica_view "$@") in synced*) ;; *) return 1 ;; esac; }

# set_role NODE CHECK ARGUMENTS: REPLICAOF, saved in the same transaction, so that a node which stops just then has both or neither.
# Sentinels also disconnect the clients, so that they ask for the roles again.
set_role() {
    if [ "$TOPOLOGY" = sentinel ]; then
        change "$1" "$PORT" "$2" MULTI "REPLICAOF $3" 'CONFIG REWRITE' 'CLIENT KILL TYPE normal' 'CLIENT KILL TYPE pubsub' EXEC
    else
        change "$1" "$PORT" "$2" MULTI "REPLICAOF $3" 'CONFIG REWRITE' EXEC
    fi
}

# promote NODE CHECK: true when that node is primary afterwards.
promote() { set_role "$1" "$2" 'NO ONE' && is_primary "$1"; }

# repoint NODE PRIMARY CHECK
repoint() { set_role "$1" "$3" "$2 $LINK_PORT"; }

needs_repointing() {
    local successor="$1" replica="$2"
    follows_me "$replica" && { is_primary "$successor" || follows_me "$successor"; }
}

# repoint_replicas SUCCESSOR NODE…: lets those that still follow this node follow the successor.
repoint_replicas() (
    successor=$1
    shift
    for replica; do
        [ "$replica" = "$successor" ] || repoint "$replica" "$successor" "needs_repointing $successor" &
    done
    wait
)
