# A server learns the role and the shard id of a peer from different messages, and may save nodes.conf between them. Early releases of
# Valkey 8.1 crash at every start on a file in which a replica and its primary differ (https://github.com/valkey-io/valkey/issues/2171).
# A line of nodes.conf is "ID ADDRESS:PORTS,…,shard-id=SHARD FLAGS PRIMARY_ID …".

# with_shard_ids_of_primaries NODES: prints these lines of nodes.conf, with each replica in the shard of the node that it follows.
with_shard_ids_of_primaries() {
    local nodes="$1" edits
    edits=$(printf '%s\n' "$nodes" | sed -nE 's|^([0-9a-f]+) [^ ]*(shard-id=[0-9a-f]+).*|/ \1 /s/shard-id=[0-9a-f]+/\2/|p') || return 1
    printf '%s\n' "$nodes" | sed -E "$edits"
}

align_shard_ids() {
    local saved aligned
    grep -qs shard-id= "$DATA/nodes.conf" || return 0
    saved=$(cat "$DATA/nodes.conf") || die "cannot read $DATA/nodes.conf"
    aligned=$saved
    for _ in 1 2 3 4; do # After a failover, the up to four replicas of a shard may be saved as a chain.
        aligned=$(with_shard_ids_of_primaries "$aligned") || die "cannot compare the shard ids in $DATA/nodes.conf"
    done
    if [ "$aligned" != "$saved" ]; then
        replace "$DATA/nodes.conf" "$aligned"
        say "nodes.conf had a replica in another shard than its primary: starting with the primary's shard id"
    fi
}
