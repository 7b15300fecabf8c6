# Data files that a server must not load, and those that it refuses to load.
MANIFEST=appendonlydir/appendonly.aof.manifest
OUTDATED="is from earlier settings and must not be loaded"
ZERO_TAIL_BYTES=65536 # the most that `cut_zero_tail` cuts off

# Facts

# log_files FOLDER [PATTERN]: prints the parts of the append-only file in a data folder, in the order of its manifest.
log_files() {
    local folder="$1" pattern="${2:-*}" name type
    [ -e "$folder/$MANIFEST" ] || return 0
    # A line is "file NAME seq NUMBER type TYPE". A server loads the types b (base) and i (incremental).
    while read -r _ name _ _ _ type _; do
        # shellcheck disable=SC2254 # a pattern
        case $type:$name in
            [bi]:$pattern) echo "$folder/appendonlydir/$name" ;;
        esac
    done < "$folder/$MANIFEST"
}

# log_bytes FOLDER [PATTERN]: prints their size together, which a server reports as aof_current_size.
log_bytes() {
    local folder="$1" pattern="${2:-*}" size total=0
    # shellcheck disable=SC2046 # one argument for each file
    for size in $(stat -c %s $(log_files "$folder" "$pattern") 2>/dev/null); do
        total=$((total + size))
    done
    echo "$total"
}

has_all_log_files() {
    local name type
    [ -s "$DATA/$MANIFEST" ] || return 1
    while read -r _ name _ _ _ type _; do
        if [ "$type" != h ] && [ ! -e "$DATA/appendonlydir/$name" ]; then
            return 1
        fi
    done < "$DATA/$MANIFEST"
}

# True if the running server has had files that a restart needs, and they are gone. It starts no process while they are there.
# Only this function uses `data_files_seen`: `log`, `snapshot`, or empty.
lacks_data_files() {
    if has_all_log_files; then
        data_files_seen=log
        return 1
    fi
    if [ "${data_files_seen:-}" = log ] || [ -e "$DATA/$MANIFEST" ]; then
        case $(ask monitor 127.0.0.1 "$PORT" INFO persistence) in
            *aof_enabled:1*) return 0 ;;
            *aof_enabled:0*) data_files_seen='' ;; # it was switched off
            *) return 1 ;;
        esac
    fi
    if [ -e "$DATA/dump.rdb" ]; then
        data_files_seen=snapshot
        return 1
    fi
    [ "${data_files_seen:-}" = snapshot ] && [ "$(declared_persistence)" = yes ]
}

is_being_restored() { [ -e "$DATA/restored" ] || [ -e "$DATA/fenced" ]; }

# save_points FILE: prints `yes` or `no` by a configuration file, or nothing if it does not say.
save_points() {
    local file="$1"
    sed -n -e 's/^save ""$/no/p' -e 's/^save [0-9].*/yes/p' "$file" 2>/dev/null | tail -n 1
}

# Prints `yes` if the declared settings keep data on disk in any form, and else `no`.
declared_persistence() {
    if grep -qE '^(appendonly yes|save [0-9])' "$shared/declared.conf"; then
        echo yes
    else
        echo no
    fi
}

# Prints what `declared_persistence` was at the last start, or nothing after an earlier release.
persistence_at_start() { sed -n 's/^persistence=//p' "$DATA/identity" 2>/dev/null; }

# Prints which was written last: `snapshot` or `manifest`. Prints `no-manifest` without one.
last_written_file() {
    if [ ! -e "$DATA/$MANIFEST" ]; then
        echo no-manifest
    elif [ "$DATA/dump.rdb" -nt "$DATA/$MANIFEST" ]; then
        echo snapshot
    else
        echo manifest
    fi
}

# A server refuses to start with half a nodes.conf, and with an empty one it forgets who it is. Its peers update an older one.
is_whole_cluster_state() {
    local file="$1"
    tail -n 1 "$file" 2>/dev/null | grep -qaxE 'vars currentEpoch [0-9]+ lastVoteEpoch [0-9]+'
}

aof_checker() { command -v redis-check-aof || command -v valkey-check-aof; }
rdb_checker() { command -v redis-check-rdb || command -v valkey-check-rdb; }

# readable_bytes LOG: prints where its first damage begins, or its size. Prints nothing if the checker does not say.
readable_bytes() {
    local log="$1"
    "$(aof_checker)" "$log" 2>/dev/null < /dev/null | sed -n 's/.*ok_up_to=\([0-9]*\),.*/\1/p'
}

ends_in_zero() {
    local file="$1"
    [ -s "$file" ] && [ "$(tail -c 1 "$file" | tr -d '\000' | wc -c)" -eq 0 ]
}

is_short_tail() {
    local readable="$1" size="$2"
    [ -n "$readable" ] && [ $((size - readable)) -le "$ZERO_TAIL_BYTES" ]
}

ends_in_newline() {
    local file="$1"
    [ "$(tail -c 1 "$file" | wc -l)" -ne 0 ]
}

# is_whole FILE: false for a file that is missing or that the engine's own checker refuses. Reads all of it.
is_whole() {
    local file="$1" checker
    [ -e "$file" ] || return 1
    case $file in
        *.rdb) checker=$(rdb_checker) ;;
        *) checker=$(aof_checker) ;;
    esac
    [ -n "$checker" ] || return 0 # a custom image may have none
    "$checker" "$file" > /dev/null 2>&1 < /dev/null
}

# Prints the first file that keeps the server from loading its data, or nothing if all are whole.
damaged_file() {
    if [ "$(last_append_only)" = yes ]; then
        damaged_log_file
    elif [ -e "$DATA/dump.rdb" ] && ! is_whole "$DATA/dump.rdb"; then
        echo "$DATA/dump.rdb"
    fi
}

damaged_log_file() {
    local parts part
    [ -e "$DATA/$MANIFEST" ] || return 0
    parts=$(log_files "$DATA")
    if [ -z "$parts" ] || ! ends_in_newline "$DATA/$MANIFEST"; then
        echo "$DATA/$MANIFEST"
        return
    fi
    for part in $parts; do
        if ! is_whole "$part"; then
            echo "$part"
            return
        fi
    done
}

# Prints the primary that this node copies from, or nothing unless it answers as a primary.
primary_to_copy() {
    if [ "$TOPOLOGY" != cluster ]; then
        answering_primary
    elif ! grep -qs 'myself,master' "$DATA/nodes.conf"; then
        answering_cluster_primary
    elif slots_taken_over; then
        echo "the node that took over"
    fi
}

answering_primary() {
    local primary
    primary=$(sed -n 's/^replicaof \([^ ]*\) .*/\1/p' "$DATA/server.conf" | tail -n 1)
    if [ -n "$primary" ] && [ "$(ask admin "$primary" "$PORT" ROLE | head -n 1)" = master ]; then
        echo "$primary"
    fi
}

# Another node at the address of the primary may be blank, so its id counts.
answering_cluster_primary() {
    local primary_id primary
    primary_id=$(grep myself "$DATA/nodes.conf" | cut -d ' ' -f 4)
    primary=$(grep "^$primary_id " "$DATA/nodes.conf" | cut -d ' ' -f 2 | cut -d : -f 1)
    if [ -n "$primary" ] && [ "$(ask admin "$primary" "$PORT" CLUSTER MYID)" = "$primary_id" ]; then
        echo "$primary"
    fi
}

# Decisions
#
# These say of dump.rdb: `leave` it, `set-aside` or `set-aside-silently`. The reason continues a sentence that begins with its name.
# Every full sync leaves a snapshot, whatever the settings are, which is not worth a line in the log.

# decide_on_snapshot_without_log HAD_SAVE_POINTS PERSISTENT_AT_START PERSISTENT_NOW: each is `yes` or `no`; the first two may be empty.
decide_on_snapshot_without_log() {
    local had_save_points="$1" was_persistent="$2" is_persistent="$3"
    if [ "${had_save_points:-$was_persistent}" != no ]; then
        echo "leave: may have been kept up to date"
    elif [ "$was_persistent" = no ]; then
        echo "set-aside-silently: is from a full sync"
    elif [ "$is_persistent" = no ]; then
        echo "set-aside: $OUTDATED"
    else # Somebody has switched snapshots off by hand, or the node waits for its first log.
        echo "leave: is the best there is"
    fi
}

# decide_on_snapshot_beside_log LAST_WRITTEN DECLARED_SAVE_POINTS: the facts are from `last_written_file` and `save_points`.
decide_on_snapshot_beside_log() {
    local last_written="$1" has_save_points="$2"
    if [ "$last_written" = no-manifest ]; then
        echo "leave: is all that is left"
    elif [ "$has_save_points" != no ]; then
        echo "leave: is kept up to date"
    elif [ "$last_written" = snapshot ]; then
        echo "set-aside: is not loaded, because the append-only file has the data"
    else
        echo "set-aside-silently: is from a full sync"
    fi
}

# Actions

# Removes temporary files of a snapshot, a rewrite, a full sync or a small record. Their writer is dead, and no server reads or deletes them.
remove_leftovers() {
    local path
    for path in "$DATA"/temp-*.rdb "$DATA"/temp-*.aof "$DATA"/appendonlydir/temp-* "$DATA"/nodes.conf.tmp-* "$DATA/crashes.new"; do
        if [ -f "$path" ] && rm -f "$path"; then
            say "removed ${path##*/}, which a crash has left"
        fi
    done
}

back_up_cluster_state() {
    [ -e "$DATA/nodes.conf" ] || return 0
    cp "$DATA/nodes.conf" "$DATA/last-nodes.new" || return 1
    if is_whole_cluster_state "$DATA/last-nodes.new"; then
        mv "$DATA/last-nodes.new" "$DATA/last-nodes.conf"
    fi
}

repair_cluster_state() {
    if is_whole_cluster_state "$DATA/nodes.conf" || ! is_whole_cluster_state "$DATA/last-nodes.conf"; then
        return 0
    fi
    if [ ! -e "$DATA/nodes.conf" ] && is_being_restored; then # a restore removes the file on purpose
        return 0
    fi
    replace "$DATA/nodes.conf" "$(cat "$DATA/last-nodes.conf")"
    say "nodes.conf was missing or half-written: starting with its last whole version"
}

# move_to_unused PATH: it takes the place of what was set aside under the same name before.
move_to_unused() {
    local path="$1"
    mkdir -p "$DATA/unused" || return 1
    rm -rf "${DATA:?}/unused/${path##*/}" || return 1
    mv "$path" "$DATA/unused/"
}

# set_aside REASON PATH…: moves those that exist into the folder `unused`. It is silent without a reason.
set_aside() {
    local reason="$1" path
    shift
    for path; do
        [ -e "$path" ] || continue
        move_to_unused "$path" || die "cannot set $path aside"
        if [ -n "$reason" ]; then
            say "${path##*/} $reason: moved to $DATA/unused, where it may be deleted"
        fi
    done
}

# Sets aside the files of a node that the stack has since replaced (topologies/docker/volumes/left_volumes.py). The mark is removed last.
set_aside_files_of_former_node() {
    grep -qsx 'left the stack' "$DATA/identity" || return 0
    set_aside "$OUTDATED" "$DATA/appendonlydir" "$DATA/dump.rdb" "$DATA"/*.conf "$DATA/fenced" "$DATA/restored" "$DATA/start-anyway"
    rm -rf "$DATA/pinned" "$DATA/histories" "$DATA/position" "$DATA/running" || die "cannot clear $DATA"
    rm "$DATA/identity" || die "cannot clear $DATA"
}

# Files that the last run did not keep up to date would bring back old values and deleted keys.
set_aside_unused_files() {
    local append_only had_save_points decision
    if is_being_restored; then # the restore has put its own files there
        return 0
    fi
    append_only=$(last_append_only)
    if [ "$append_only" = no ]; then
        set_aside "$OUTDATED" "$DATA/appendonlydir"
    fi

    [ -e "$DATA/dump.rdb" ] || return 0
    case $append_only in
        no)
            had_save_points=$(save_points "$DATA/server.conf")
            decision=$(decide_on_snapshot_without_log "$had_save_points" "$(persistence_at_start)" "$(declared_persistence)")
            ;;
        yes) decision=$(decide_on_snapshot_beside_log "$(last_written_file)" "$(save_points "$shared/declared.conf")") ;;
        *) return 0 ;; # No server has run on this volume.
    esac
    case ${decision%%: *} in
        set-aside) set_aside "${decision#*: }" "$DATA/dump.rdb" ;;
        set-aside-silently) set_aside '' "$DATA/dump.rdb" ;;
    esac
}

# After a power cut a log may end in zeros: the file system had noted that the file grew within its last block, but not yet with what
# (ext4 does not order the two; data=ordered is about new blocks). No record ends in a zero byte, so nothing that was synced is in such
# a tail; but a server takes it for a foreign format and refuses to start, whatever `aof-load-truncated` says.
cut_zero_tail() {
    local log readable size
    aof_checker > /dev/null || return 0
    for log in "$DATA"/appendonlydir/*.incr.aof; do
        ends_in_zero "$log" || continue
        readable=$(readable_bytes "$log")
        size=$(wc -c < "$log")
        if is_short_tail "$readable" "$size" && truncate -s "$readable" "$log"; then
            say "${log##*/} ended in zeros, as after a loss of power: its last $((size - readable)) bytes are cut off"
        else
            say "${log##*/} ends in zeros after byte ${readable:-0} of $size: too much to cut off by itself"
        fi
    done
}

# Actions after a failed start

new_damaged_folder() {
    local folder
    folder=$DATA/damaged-$(date -u +%Y%m%dT%H%M%SZ)
    mkdir -p "$folder" && echo "$folder"
}

# replace_data_file FILE COPY FOLDER: the first original stays in that folder. A kill leaves the old or the new file.
replace_data_file() {
    local file="$1" copy="$2" folder="$3"
    local pinned="$PINNED/${file#"$DATA"/}"
    if [ ! -e "$folder/${file##*/}" ]; then
        ln "$file" "$folder/" || return 1
    fi
    if [ "$pinned" -ef "$file" ]; then # or the next start would take the new file for that of a full sync
        ln -f "$copy" "$pinned" || return 1
    fi
    mv "$copy" "$file"
}

# A replica puts its damaged files aside, and copies everything from its primary when it starts again. They are kept, and nothing is
# touched where they may be the only copy: that is for a person to decide.
set_aside_damaged_files() {
    local damaged primary folder name
    damaged=$(damaged_file)
    [ -n "$damaged" ] || return 0
    primary=$(primary_to_copy)
    if [ -z "$primary" ]; then
        say "$damaged is damaged, and there is no primary to copy the data from: nothing was changed." \
            "Promote a replica, restore a backup or fix the file; see redis-topologies manual trouble"
        return 0
    fi

    folder=$(new_damaged_folder) || return 0
    for name in dump.rdb appendonlydir; do
        if [ -e "$DATA/$name" ]; then
            mv "$DATA/$name" "$folder/" || return 1
        fi
    done
    rm -rf "$DATA/pinned" # links to the same files (pinned_files.sh)
    say "$damaged is damaged: all data files are kept in $folder, and this node copies its data from $primary"
}
