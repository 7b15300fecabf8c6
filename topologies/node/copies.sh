# What the other nodes have of this node's data. newer_copy.sh and blank_member.sh decide by these views.

# copy_view PEER: prints "STATE PEER OFFSET HISTORY keys|empty". HISTORY is its replication id. STATE is one of:
#   synced   It follows this address, and has been in sync since its start.
#   stale    It follows this address or nobody, and has not been in sync since its start. OFFSET and HISTORY are those of its files.
#            A replica that is known to lack keys (key_counts.sh) counts as stale too.
#   other    It follows another node.
#   primary  It follows no node.
#   silent   It does not answer.
copy_view() {
    local peer="$1"
    ask admin "$peer" "$PORT" INFO persistence stats replication keyspace | tr -d '\r' | {
        local name value state=silent offset=0 history=- content=empty facts=''
        while IFS=: read -r name value; do
            case $name:$value in
                role:master) state=primary ;;
                master_host:"$ADDRESS") state=synced ;;
                master_host:127.0.0.1) state=stale ;;
                master_host:*) state=other ;;
                master_link_down_since_seconds:-1) if [ "$state" = synced ]; then state=stale; fi ;;
                slave_repl_offset:*) offset=$value ;;
                master_replid:*) history=$value ;;
                loading:1 | db[0-9]*) content=keys ;;
            esac
            case $name:$value in
                master_host:"$ADDRESS") facts=$facts,follows ;;
                total_net_repl_input_bytes:0) facts=$facts,untouched ;;
                aof_enabled:1) facts=$facts,log ;;
                loading:1) facts=$facts,loading ;;
            esac
        done
        if [ "$state" = synced ] && is_marked_incomplete "$peer"; then
            state=stale
        fi
        if [ "$state" = stale ]; then
            echo "$state $peer $(position_of_files "$peer" "$facts" "$offset" "$history") $content"
        else
            echo "$state $peer $offset $history $content"
        fi
    }
}

# position_of_files PEER FACTS OFFSET HISTORY: prints "OFFSET HISTORY" for a replica of this address that holds what it has loaded at its
# start. The last two arguments are what its INFO says. HISTORY is `-` if it is not known, and `loading` until a snapshot has told it.
position_of_files() {
    local peer="$1" facts="$2" offset="$3" history="$4" claim
    if ! has_flag "$facts" follows || ! has_flag "$facts" untouched; then
        echo "0 -"
    elif has_flag "$facts" log; then # The title has "continues:OFFSET@ID", or a bare id after the clean stop of a primary.
        claim=$(ask admin "$peer" "$PORT" CONFIG GET proc-title-template | sed -n 's/.* continues:\([0-9a-f@]*\).*/\1/p')
        case $claim in
            *@*) echo "${claim%@*} ${claim#*@}" ;;
            *) echo "0 ${claim:--}" ;;
        esac
    elif has_flag "$facts" loading; then
        echo "0 loading"
    elif [ "$offset" -gt 1 ]; then # A server without a snapshot makes up an id, and reports an offset of 0 or 1.
        echo "$offset $history"
    else
        echo "0 -"
    fi
}

# copy_views PEERS: asks all at once, and prints the highest offset first.
copy_views() {
    local peers="$1" peer
    {
        for peer in $peers; do
            copy_view "$peer" &
        done
        wait
    } | sort -k 3,3nr -k 2,2
}

# first_copy VIEWS STATES [CONTENT]: prints the address of the first copy in one of these states. False if there is none.
first_copy() {
    local views="$1" states="$2" contents="${3:-keys empty}"
    printf '%s\n' "$views" | {
        local state peer content
        while read -r state peer _ _ content; do
            if is_among "$state" "$states" && is_among "$content" "$contents"; then
                echo "$peer"
                return 0
            fi
        done
        return 1
    }
}

has_copy() { first_copy "$@" >/dev/null; }

# replicas_of ID: prints their addresses, by the CLUSTER NODES on standard input. An empty address becomes "none".
replicas_of() {
    local id="$1"
    # The line of a replica begins with "ID ADDRESS:PORTS FLAGS PRIMARY_ID".
    sed -nE "s/^[^ ]+ ([^:]*):[^ ]* [^ ]+ $id .*/\1/p" | sed 's/^$/none/'
}

# Prints the nodes that may follow this address. A cluster moves replicas between shards, so nodes.conf counts too.
possible_followers() {
    local id peer moved_here=''
    id=$(own_cluster_id)
    if [ -n "$id" ]; then
        moved_here=$(replicas_of "$id" < "$DATA/nodes.conf")
    fi
    for peer in $SHARD_PEERS $moved_here; do
        # An address that the stack does not have may belong to a stranger.
        if is_among "$peer" "$PEERS"; then
            echo "$peer"
        fi
    done | sort -u
}
