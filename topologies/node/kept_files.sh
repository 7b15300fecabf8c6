# Keeps the data files that a full sync replaces, if they may hold writes that the new primary lacks (docs/decisions/who-may-be-primary.md).
#
# A server gives no warning before a full sync. So PINNED always has hard links to its files: they take no space, grow with the append-only
# file, and outlive its deletion. When the server turns up with an unrelated replication id, that folder moves to KEPT.
PINNED=$DATA/pinned
KEPT=$DATA/kept # listed by topologies/health/stored_copies.py
MOST_KEPT=3
REVIEW_SECONDS=10
MANIFEST=appendonlydir/appendonly.aof.manifest

link_files() {
    rm -rf "$PINNED.new" && mkdir "$PINNED.new" || return
    if [ "$(last_append_only)" != no ] && [ -e "$DATA/$MANIFEST" ]; then
        mkdir "$PINNED.new/appendonlydir" && ln "$DATA/$MANIFEST" "$PINNED.new/$MANIFEST" || return
        while read -r _ file _ _ _ part _; do # file NAME seq NUMBER type PART
            case $part in b | i) ln "$DATA/appendonlydir/$file" "$PINNED.new/appendonlydir/" || return ;; esac
        done < "$PINNED.new/$MANIFEST"
    elif [ -e "$DATA/dump.rdb" ] && [ "$(declared_persistence)" = yes ]; then
        ln "$DATA/dump.rdb" "$PINNED.new/"
    fi
}

# commit_pin HISTORY CONTENT RECEIVED: the replication id of the linked files; `keys` or `empty`; and for a primary the bytes that it has
# received as a replica since its start, or `final` after a clean stop.
commit_pin() { echo "$1 $2 $3" > "$PINNED.new/note" && rm -rf "$PINNED" && mv "$PINNED.new" "$PINNED"; }

read_pin() { read -r history content received 2>/dev/null < "$PINNED/note" || history=unknown content=keys received=0; }

is_pin_current() { [ "$PINNED/$MANIFEST" -ef "$DATA/$MANIFEST" ] || [ "$PINNED/dump.rdb" -ef "$DATA/dump.rdb" ]; }

has_pinned_files() { [ -e "$PINNED/$MANIFEST" ] || [ -e "$PINNED/dump.rdb" ]; }

keep_pinned_files() {
    has_pinned_files || return 0
    [ "$content" = keys ] || find "$PINNED" -name '*.incr.aof' -size +0 | grep -q . || return 0
    while kept=$KEPT/$(date -u +%Y%m%dT%H%M%SZ) && [ -e "$kept" ]; do sleep 0.2; done
    mkdir -p "$KEPT" && mv "$PINNED" "$kept" && say "the replaced data files may hold writes that the primary lacks: kept in $kept"
}

# Each kept copy needs as much free space as the live files take. The oldest goes first, but the largest goes last: after a wrong
# promotion the later copies are those of the smaller data set.
prune_kept_files() {
    while set -- "$KEPT"/* && [ -e "$1" ]; do
        live_kb=$(du -skc "$DATA/appendonlydir" "$DATA/dump.rdb" 2>/dev/null | tail -n 1 | cut -f 1)
        free_kb=$(df -Pk "$DATA" | tail -n 1 | tr -s ' ' | cut -d ' ' -f 4)
        [ $# -gt "$MOST_KEPT" ] || [ "$free_kb" -lt $(($# * live_kb)) ] || return 0
        [ $# -eq 1 ] || [ "$1" != "$(du -skl "$@" | sort -n | tail -n 1 | cut -f 2)" ] || shift
        rm -rf "$1" || return
        say "deleted $1: at most $MOST_KEPT copies are kept, and $free_kb KB are free"
    done
}

# continues_history INFO: true when the server's data includes all of the pinned history.
continues_history() {
    case $1 in *"master_replid:$history"* | *"master_replid2:$history"*) return 0 ;; esac
    case $1 in *replica_announced:0*) return 1 ;; esac # the primary of a standby is at the other site
    if [ "$now_received" = replica ]; then
        ask admin "$(printf '%s\n' "$1" | field master_host)" "$PORT" CONFIG GET proc-title-template | grep -q " continues:$history"
    else
        [ "$now_received" = "$received" ] # a primary changes its id by itself, for example at its start
    fi
}

# Pins the current files, and keeps the former ones if need be. False while the server cannot say whose data it has.
# It links before it asks: a full sync in between must not pass for an ordinary rewrite.
review_pin() {
    link_files 2>/dev/null || return
    info=$(ask monitor 127.0.0.1 "$PORT" INFO persistence stats replication keyspace)
    case $info in
        *loading:1* | *master_sync_in_progress:1* | *master_link_down_since_seconds:-1*) return 1 ;;
        *role:master*) now_received=$(printf '%s\n' "$info" | field total_net_repl_input_bytes) ;;
        *role:slave*) now_received=replica ;;
        *) return 1 ;;
    esac
    read_pin
    [ -e "$DATA/fenced" ] || continues_history "$info" || keep_pinned_files || return
    case $info in *:keys=*) content=keys ;; *) content=empty ;; esac
    commit_pin "$(printf '%s\n' "$info" | field master_replid)" "$content" "$now_received"
}

has_changed_files() {
    [ "$DATA/server.conf" -nt "$PINNED/note" ] || [ "$DATA/nodes.conf" -nt "$PINNED/note" ] || [ "$DATA/dump.rdb" -nt "$PINNED/note" ] ||
        { has_pinned_files && ! is_pin_current; }
}

# Runs beside the server, and asks it only when its data files or its role have changed, or every REVIEW_SECONDS.
watch_files() {
    due_in=0
    while sleep 1; do
        due_in=$((due_in - 1))
        [ "$due_in" -le 0 ] || has_changed_files || continue
        if review_pin; then due_in=$REVIEW_SECONDS; else due_in=0; fi
        prune_kept_files
        back_up_cluster_state
    done
}

# Files that changed after the last review may have been replaced by a full sync. A restore replaces them on purpose.
# A primary that stopped cleanly has all of its history, and says so in its title (common.sh), so that its replicas keep nothing.
pin_at_start() {
    read_pin
    if ! is_pin_current; then
        [ -e "$DATA/fenced" ] || [ -z "$SHARD_PEERS" ] || keep_pinned_files || return
        history=unknown content=keys
    elif [ "$received" = final ]; then
        # shellcheck disable=SC2034 # `identity` reads it
        continues=$history
    fi
    link_files && commit_pin "$history" "$content" 0
}

# Runs after a clean stop, which may have written a snapshot. A successor has everything that this node had.
pin_at_stop() {
    read_pin
    if [ -n "$handed_over" ]; then
        successors=$(ask monitor "$successor" "$PORT" INFO replication | field master_replid)
        history=${successors:-$history}
    elif [ "$received" != replica ]; then
        received=final
    fi
    link_files && commit_pin "$history" "$content" "$received"
}
