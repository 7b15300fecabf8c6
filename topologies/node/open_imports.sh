# A primary of Valkey may die while it imports slots key by key, and return after its successor has finished the move. When it hears that
# the source has given those slots up, it takes them and raises its epoch. That can displace its successor, which has the newer data.
# So it starts as a replica. Removing only the marks from nodes.conf would make it delete the imported keys, also from its kept files.
# A line of nodes.conf is "ID ADDRESS:PORTS FLAGS PRIMARY_ID PING PONG EPOCH LINK SLOTS… MARKS…", and an import is marked "[SLOT-<-ID]".

has_open_imports() { grep -qs 'myself,master.*-<-' "$DATA/nodes.conf"; }

# promoted_replica OWN_ID: prints the id of a replica in nodes.conf that says it is a primary with slots now, or nothing.
promoted_replica() {
    local own_id="$1" replica id
    for replica in $(replicas_of "$own_id" < "$DATA/nodes.conf"); do
        is_among "$replica" "$PEERS" || continue
        id=$(ask admin "$replica" "$PORT" CLUSTER NODES | sed -nE 's/^([^ ]+) [^ ]+ myself,master.* connected [0-9].*/\1/p')
        if [ -n "$id" ] && grep -q "^$id " "$DATA/nodes.conf"; then
            echo "$id"
            return
        fi
    done
}

# with_demotion OWN_ID SUCCESSOR_ID: prints nodes.conf with the successor in the place of this node, and without marks.
with_demotion() {
    local own_id="$1" successor_id="$2" own_line
    own_line=$(own_cluster_line)
    # The space ends the epoch of a node that has no slots yet.
    with_promotion "$successor_id" "$own_id" "$(words_of "${own_line%% \[*}" 7,9-) " < "$DATA/nodes.conf" |
        sed -e 's/ myself,master / master /' -e "/^$own_id /s/ slave / myself,slave /"
}

abandon_open_imports() {
    local own_id successor_id
    if [ "$ENGINE" != valkey ] || ! has_open_imports || ! slots_taken_over; then
        return 0
    fi
    own_id=$(own_cluster_id)
    successor_id=$(promoted_replica "$own_id")
    [ -n "$successor_id" ] || return 0
    replace "$DATA/nodes.conf" "$(with_demotion "$own_id" "$successor_id")"
    say "this node was replaced while it imported slots: starting as a replica of its successor"
}
