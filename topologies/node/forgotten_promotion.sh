# The nodes.conf of a cluster node may be from before its promotion, and name its own replica as its primary. Every Redis server that
# hears of such a circle hangs in an endless loop. So a replica asks for its role before it starts.
# A line of nodes.conf is "ID ADDRESS:PORTS FLAGS PRIMARY_ID PING PONG EPOCH LINK SLOTS…".
WITNESSES=3 # a cluster may have a hundred nodes

# words_of LINE RANGE: for example `words_of "$line" 1-2`.
words_of() {
    local line="$1" range="$2"
    printf '%s\n' "$line" | cut -d ' ' -f "$range"
}

# Prints "OWN_ID PRIMARY_ID" if nodes.conf says that this node is a replica. False if it does not.
ids_as_replica() {
    grep -s myself,slave "$DATA/nodes.conf" | {
        local own_id primary_id
        read -r own_id _ _ primary_id _ || return 1
        echo "$own_id $primary_id"
    }
}

# claims_of_witnesses OWN_ID PRIMARY_ID: asks a few primaries of other shards.
# Prints "EPOCH SLOTS…" for each one that knows this node as a primary.
claims_of_witnesses() {
    local own_id="$1" primary_id="$2" witnesses witness
    witnesses=$(grep -v "^$primary_id " "$DATA/nodes.conf" | sed -nE 's/^[^ ]+ ([^:]+):[^ ]* master .*/\1/p' | head -n "$WITNESSES")
    {
        for witness in $witnesses; do
            if is_among "$witness" "$PEERS"; then
                ask admin "$witness" "$PORT" CLUSTER NODES | grep -E "^$own_id [^ ]+ master" &
            fi
        done
        wait
    } | tr -d '\r' | cut -d ' ' -f 7,9-
}

# decide_by_claims KNOWN_EPOCH CLAIMS: `promoted EPOCH SLOTS…` or `replica`. KNOWN_EPOCH is that of this node's primary in nodes.conf.
decide_by_claims() {
    local known_epoch="$1" claims="$2"
    printf '%s\n' "$claims" | sort -nr | {
        local epoch slots
        read -r epoch slots
        if [ -z "$epoch" ]; then
            echo "replica: no witness knows it as a primary"
        elif [ -z "$slots" ]; then
            echo "replica: it has no slots in epoch $epoch, the latest that a witness knows"
        elif [ "$epoch" -gt "$known_epoch" ]; then
            echo "promoted $epoch $slots: others know it as the owner of slots in epoch $epoch, and its files end at epoch $known_epoch"
        else
            echo "replica: it was a primary in epoch $epoch, and its files know epoch $known_epoch"
        fi
    }
}

# Prints the decision "promoted EPOCH SLOTS…: REASON" if nodes.conf is older than a promotion that the others know. False if it is not.
forgotten_promotion() {
    local ids own_id primary_id known_epoch decision
    ids=$(ids_as_replica) || return 1
    own_id=${ids% *}
    primary_id=${ids#* }
    known_epoch=$(grep -s "^$primary_id " "$DATA/nodes.conf" | cut -d ' ' -f 7)
    if [ -z "$known_epoch" ] || is_being_restored; then
        return 1
    fi
    decision=$(decide_by_claims "$known_epoch" "$(claims_of_witnesses "$own_id" "$primary_id")")
    case $decision in
        promoted*) echo "$decision" ;;
        *) return 1 ;;
    esac
}

# with_promotion OWN_ID FORMER_ID EPOCH_AND_SLOTS: prints the nodes.conf on standard input with this node in the place of its former primary.
with_promotion() {
    local own_id="$1" former_id="$2" epoch="${3%% *}" slots="${3#* }" line
    while IFS= read -r line || [ -n "$line" ]; do
        case $line in
            "$own_id "*) # This node owns the slots.
                line="$(words_of "$line" 1-2) myself,master - 0 0 $epoch connected $slots"
                ;;
            "$former_id "*) # The former primary follows this node, and has no slots.
                line="$(words_of "$line" 1-2) slave $own_id $(words_of "$line" 5-8)"
                ;;
            *" $former_id "*) # Its other replicas follow this node.
                line="$(words_of "$line" 1-3) $own_id $(words_of "$line" 5-)"
                ;;
        esac
        printf '%s\n' "$line"
    done
}

adopt_forgotten_promotion() {
    local decision verdict ids corrected
    decision=$(forgotten_promotion) || return 0
    verdict=${decision%%: *}
    ids=$(ids_as_replica)
    corrected=$(with_promotion "${ids% *}" "${ids#* }" "${verdict#promoted }" < "$DATA/nodes.conf")
    replace "$DATA/nodes.conf" "$corrected"
    say "this node's files are from before it became primary, and no newer copy answers: starting as primary with them (${decision#*: })"
}
