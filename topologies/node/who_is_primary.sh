# Asks the other nodes who is primary. Nothing here changes a node.

# peer_view PEER: prints the state of another node as one word, or nothing if it does not answer.
#   primary:PEER  It serves as primary.
#   unsure        It came back as primary, and nobody has confirmed it (confirm.sh).
#   mine          It follows this node.
#   other         It follows another node.
#   blank         It has no role yet.
peer_view() {
    local peer="$1"
    case $(ask admin "$peer" "$PORT" ROLE | head -n 2 | tr -s '\r\n' '  ') in
        "master "*) primary_view "$peer" ;;
        "slave $ADDRESS ") echo mine ;;
        "slave 127.0.0.1 ") echo blank ;;
        "slave "*) echo other ;;
    esac
}

primary_view() {
    local peer="$1"
    case $(ask admin "$peer" "$PORT" CONFIG GET min-replicas-to-write proc-title-template | tr '\n' ' ') in
        '') ;; # it stopped just now
        *"min-replicas-to-write $NOBODY_HAS "*) echo unsure ;;
        *" $ALONE "*) echo unsure ;;
        *) echo "primary:$peer" ;;
    esac
}

peer_views() {
    local peer
    for peer in $PEERS; do
        peer_view "$peer" &
    done
    wait
}

# Prints the primary that each sentinel names.
named_by_sentinels() {
    local sentinel
    for sentinel in $SENTINELS; do
        ask admin "$sentinel" "$SENTINEL_PORT" SENTINEL get-master-addr-by-name "$SERVICE" | head -n 1 &
    done
    wait
}

# is_majority COUNT: true if that is more than half of the declared sentinels.
is_majority() {
    local count="$1"
    # shellcheck disable=SC2086 # counts them without a subshell, because elections call this often
    set -- $SENTINELS
    [ $((count * 2)) -gt $# ]
}

# count_lines WORD LINES: counts the lines that equal WORD.
count_lines() {
    local word="$1" lines="$2"
    printf '%s\n' "$lines" | grep -cxF "$word"
}

# majority_of ANSWERS: prints the line that more than half of the sentinels answered, or nothing.
majority_of() {
    local answers="$1" answer
    for answer in $(printf '%s\n' "$answers" | sort -u); do
        if is_majority "$(count_lines "$answer" "$answers")"; then
            echo "$answer"
        fi
    done
}

# Prints the primary that more than half of the sentinels name, unless it is this node or follows it.
majority_of_sentinels() {
    local named
    named=$(majority_of "$(named_by_sentinels)")
    if [ -z "$named" ] || [ "$named" = "$ADDRESS" ]; then
        return 0
    fi
    if [ "$(peer_view "$named")" != mine ]; then # two nodes that follow each other never sync
        echo "$named"
    fi
}

# Outside a cluster: prints the node that the others name as primary. Prints nothing if there is none, or if it is this node.
primary_elsewhere() {
    local decision verdict
    if [ "$TOPOLOGY" = sentinel ]; then
        majority_of_sentinels
    elif [ "$TOPOLOGY" = replication ]; then
        decision=$(decide_by_peers "$(peer_views)" 0)
        verdict=${decision%%: *}
        case $verdict in
            "follow "*) echo "${verdict#follow }" ;;
        esac
    fi
}

own_cluster_id() { grep -s myself "$DATA/nodes.conf" | cut -d ' ' -f 1; }

# A peer that has joined while this node was down knows it only from gossip, without its slots. Its view proves no failover.
knows_all_slots() {
    local peer="$1"
    [ "$(ask admin "$peer" "$PORT" CLUSTER INFO | field cluster_slots_assigned)" = 16384 ]
}

# In a cluster: true when a peer no longer counts this node as the owner of slots.
slots_taken_over() {
    local id peer line slots
    id=$(own_cluster_id)
    [ -n "$id" ] || return 1
    for peer in $PEERS; do
        knows_all_slots "$peer" || continue
        line=$(ask admin "$peer" "$PORT" CLUSTER NODES | grep "^$id ") || continue
        slots=$(printf '%s\n' "$line" | cut -d ' ' -f 9-)
        if [ -z "$slots" ]; then
            return 0
        fi
    done
    return 1
}
