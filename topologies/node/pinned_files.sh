# A server gives no warning before a full sync. So PINNED always has hard links to its data files: they take no space, grow with the
# append-only file, and outlive its deletion. A note beside them says to which replication id they belong.
# shellcheck disable=SC2034 # other scripts read the variables of `read_note`
PINNED=$DATA/pinned

# Facts

# Reads PINNED/note, which describes the pinned files, into variables that no other function sets:
#   pinned_history   their replication id
#   pinned_content   `keys`; `empty:BYTES` if the server had none when its log had that size; or `restored`, which the backup still has
#   pinned_received  `replica`; or for a primary the bytes that it has received as a replica since its start, and `final` after a clean stop
#   pinned_parent    OFFSET@ID, the history from which the server's own branched off, or `none`; on a second line, which release 0.4 ignores
read_note() {
    pinned_received=''
    pinned_parent=''
    {
        read -r pinned_history pinned_content pinned_received
        read -r pinned_parent
    } 2>/dev/null < "$PINNED/note"
    if [ -z "$pinned_received" ]; then # the note is missing or cut short
        pinned_history=unknown
        pinned_content=keys
        pinned_received=0
    fi
    pinned_parent=${pinned_parent:-none}
}

# True if the live files are the pinned ones, or have only grown. The manifest says nothing about that: Redis 8 replaces it at each shutdown.
is_pin_current() {
    local parts part
    if [ ! -e "$PINNED/$MANIFEST" ]; then
        [ "$PINNED/dump.rdb" -ef "$DATA/dump.rdb" ] || return 1
        return 0
    fi
    parts=$(log_files "$PINNED")
    for part in $parts; do
        [ "$part" -ef "$DATA/appendonlydir/${part##*/}" ] || return 1
        grep -qsF "file ${part##*/} " "$DATA/$MANIFEST" || return 1
    done
    [ -n "$parts" ]
}

# Actions

# Links the files that a server would load into PINNED.new. They count once `commit_pin` has run.
link_files() {
    local part
    rm -rf "$PINNED.new" || return 1
    mkdir -p "$PINNED.new" "$HISTORIES" || return 1
    true > "$PINNED.new/linked" || return 1 # for its time: the note is written later, when the files may have changed again
    if [ "$(last_append_only)" != no ] && [ -e "$DATA/$MANIFEST" ]; then
        mkdir "$PINNED.new/appendonlydir" || return 1
        ln "$DATA/$MANIFEST" "$PINNED.new/$MANIFEST" || return 1
        for part in $(log_files "$PINNED.new"); do
            ln "$DATA/appendonlydir/${part##*/}" "$part" || return 1
        done
    elif [ -e "$DATA/dump.rdb" ] && [ "$(declared_persistence)" = yes ]; then
        ln "$DATA/dump.rdb" "$PINNED.new/"
    fi
}

# commit_pin HISTORY CONTENT RECEIVED PARENT: puts the new links in place of the pinned ones, with that note (`read_note`).
commit_pin() {
    local history="$1" content="$2" received="$3" parent="$4"
    printf '%s %s %s\n%s\n' "$history" "$content" "$received" "$parent" > "$PINNED.new/note" || return 1
    rm -rf "$PINNED" || return 1
    mv "$PINNED.new" "$PINNED"
}

# copy_samples_of_parent HISTORY PARENT: a full sync may take the node back to the parent, whose samples are then about another log.
# Without the copy, as on a full disk, the verdict on these files is unknown.
copy_samples_of_parent() {
    local history="$1" parent="${2#*@}" suffix
    rm -f "$HISTORIES"/*.parent "$HISTORIES"/*.parent.samples
    for suffix in .samples ''; do
        cp -p "$HISTORIES/$parent$suffix" "$HISTORIES/$history.parent$suffix" 2>/dev/null
    done
}

# adopt_history INFO CONTENT RECEIVED: commits the new links as files of the server's present history.
adopt_history() {
    local info="$1" content="$2" received="$3" history branch_offset former_history parent=none
    history=$(printf '%s\n' "$info" | field master_replid)
    branch_offset=$(printf '%s\n' "$info" | field second_repl_offset)
    if [ "${branch_offset:-0}" -gt 0 ]; then
        former_history=$(printf '%s\n' "$info" | field master_replid2)
        parent=$((branch_offset - 1))@$former_history
    fi
    if [ -e "$HISTORIES/$history.vouched" ] || [ -e "$HISTORIES/$history.reached" ]; then # that history goes on beyond them
        rm -f "$HISTORIES/$history.vouched" "$HISTORIES/$history.reached"
    fi
    if [ "$history" != "$pinned_history" ]; then
        for former_history in "$pinned_history" "${pinned_parent#*@}"; do
            if [ "$former_history" != "$history" ] && [ "$former_history" != "${parent#*@}" ]; then
                rm -f "$HISTORIES/$former_history.samples"
            fi
        done
        copy_samples_of_parent "$history" "$parent"
        publish_promotion "$info" "$parent"
    fi
    commit_pin "$history" "$content" "$received" "$parent"
}
