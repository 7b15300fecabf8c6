# Relates a node's data files to the replication stream, to tell whether replaced files hold writes that the stack lacks
# (docs/decisions/kept-files.md). A history is a replication id. An append-only file does not say which offset it has reached, so the
# offset is sampled together with the size of the files. Whatever they have grown by since the last sample are further writes.
#
# HISTORIES/ID          "BYTES WRITTEN OFFSET NOISE": the size of the log; the offset when the files last changed, and at the last sample;
#                       the bytes of the stream that were no writes (pings, PUBLISH, WAIT) just before that change
# HISTORIES/ID.reached  "OFFSET exact|estimated": how much of that history the stack is known to have
# HISTORIES/ID.vouched  "BYTES CLAIMS": the size of the log at the first start after that history, and what the title said (kept_files.sh)
# HISTORIES/ID.covered  exists if the other site has all that this node has of it (standby.sh)
HISTORIES=$DATA/histories
ENDLESS=999999999999999999 # an offset that no history reaches
LOG_ONLY_BYTES=23 # a SELECT, which the log may have where the stream has none; it also covers a ping
TIMESTAMP_BYTES=34 # two annotations of aof-timestamp-enabled

# note_sample NAME VALUE: takes each line of `INFO persistence replication`. It starts at most one process in all, and overwrites its line in place.
note_sample() {
    case $1:$2 in
        loading:*) sample_skipped=$2 sample_bytes=0 ;; # the first line
        master_sync_in_progress:1 | master_link_down_since_seconds:-1) sample_skipped=1 ;;
        rdb_saves:*) sample_saves=$2 ;;
        aof_current_size:* | aof_buffer_length:*) sample_bytes=$((${sample_bytes:-0} + $2)) sample_saves='' ;;
        aof_base_size:0) # a server does not count the empty base that it has created at its first start
            sample_first_base=${sample_first_base:-$(log_bytes "$DATA" '*.base.*')}
            sample_bytes=$((${sample_bytes:-0} + sample_first_base))
            ;;
        master_replid:*) sample_history=$2 ;;
        master_repl_offset:*) [ "${sample_skipped:-1}" = 1 ] || record_sample "$2" 2>/dev/null ;;
    esac
}

# A rewrite shrinks the log, which must not count as noise.
record_sample() {
    local files="$sample_history $sample_bytes ${sample_saves:-}" gap=$(($1 - sample_bytes)) before=${sample_files:-}
    [ "${before%% *}" = "$sample_history" ] && [ "$sample_bytes" -ge "$sample_last_bytes" ] || sample_gaps="$gap $gap $gap"
    [ "$files" = "$before" ] || sample_written=$1 sample_noise=$((gap - ${sample_gaps%% *}))
    [ "$files $1" = "$before ${sample_offset:-}" ] ||
        printf '%-80s\n' "$sample_bytes $sample_written $1 $((sample_noise > 0 ? sample_noise : 0))" 1<> "$HISTORIES/$sample_history" || files=''
    sample_files=$files sample_offset=$1 sample_last_bytes=$sample_bytes sample_gaps="${sample_gaps#* } $gap"
}

# reach_of HISTORY BYTES: the offset up to which a log of that size has every write. False if it is not known.
reach_of() {
    local bytes offset
    read -r bytes _ offset _ 2>/dev/null < "$HISTORIES/$1" && [ "${bytes:-0}" -gt 0 ] && [ -n "$offset" ] || return
    echo $((offset + $2 - bytes))
}

# Prints the history of the last sample, or nothing if the volume has no record.
latest_history() {
    # shellcheck disable=SC2010 # the names are ids
    ls -t "$HISTORIES" 2>/dev/null | grep -vF . | head -n 1
}

# The history in which the server was sampled after its log was last replaced, by a full sync or a rewrite. False if it was not.
# A copy that somebody has put there may have old dates, but not so its folder's change time.
history_of_log() {
    local latest
    latest=$(latest_history)
    [ -n "$latest" ] && [ -e "$DATA/$MANIFEST" ] && [ "$HISTORIES/$latest" -nt "$DATA/$MANIFEST" ] || return
    [ "$(stat -c %Z "$DATA/appendonlydir")" -le $(($(stat -c %Y "$HISTORIES/$latest") + 1)) ] && echo "$latest"
}

# reach_at PEER HISTORY: what HISTORIES/ID.reached holds, if that node is a primary whose data continues the history. A server knows its
# present and its previous history until it ends. After a restart its title has them (`vouch_for_files`).
reach_at() {
    local reply claim
    reply=$(printf '%s\n' 'INFO replication' 'CONFIG GET proc-title-template' | ask admin "$1" "$PORT")
    case $reply in *role:master*) ;; *) return 0 ;; esac
    case $reply in
        *"master_replid:$2"*) echo "$(printf '%s\n' "$reply" | field master_repl_offset) exact" ;;
        *"master_replid2:$2"*) echo "$(($(printf '%s\n' "$reply" | field second_repl_offset) - 1)) exact" ;;
        *" continues:$2"*) echo "$ENDLESS exact" ;;
        *" continues:"*"@$2"*) claim=${reply%"@$2"*} && echo "${claim##*[:,]} estimated" ;;
    esac
}

# learn_reach HISTORY PEERS: asks them all. An earlier answer stays if none knows the history: servers forget it with their next promotion.
learn_reach() {
    local peer best
    best=$({ for peer in $2; do reach_at "$peer" "$1" & done; wait; } | sort -nr | head -n 1)
    [ -z "$best" ] || echo "$best" > "$HISTORIES/$1.reached"
}

# last_commands FOLDER BYTES: the names of the commands that begin within that many bytes of the end of the log.
last_commands() {
    local file
    for file in $(log_files "$1" '*.incr.aof'); do tail -c "$2" "$file"; done | tail -c "$2" |
        tr -d '\000\r' | sed -n '/^\*[0-9][0-9]*$/{n;n;p;}' | tr '[:lower:]' '[:upper:]'
}

# only_deletes FOLDER BYTES: true if that is all that the last bytes of the log do, as on a primary whose keys expire. No merge could
# bring it back. The command in which those bytes begin counts too.
only_deletes() {
    local count
    count=$(($(last_commands "$1" $(($2 - 1)) | wc -l) + 1))
    [ "$(last_commands "$1" $(($2 + 4096)) | tail -n "$count" | grep -cxE 'DEL|UNLINK|HDEL|SELECT|MULTI|EXEC')" -eq "$count" ]
}

# verdict_on FOLDER HISTORY: `covered` if the stack has the writes of those files, `lacking BYTES` if not, and nothing if that is unknown.
# `covered BYTES` means that it lacks only deletes.
# A server that dies has written its last requests to its log, but neither answered nor replicated them. They are taken to be at most
# a 64th of what it wrote since the last sample, which under a steady load are its last 4 ms.
verdict_on() {
    local bytes written offset noise reached how grown lacking slack=$LOG_ONLY_BYTES
    [ ! -e "$HISTORIES/$2.covered" ] || { echo covered && return; }
    { read -r bytes written offset noise < "$HISTORIES/$2" && read -r reached how < "$HISTORIES/$2.reached"; } 2>/dev/null || return 0
    [ -n "$noise" ] && [ -n "$how" ] || return 0
    grown=$(($(log_bytes "$1") - bytes))
    if [ "$grown" -gt 0 ]; then written=$((offset + grown)) slack=$((slack + grown / 64)); fi
    [ "$how" = exact ] || slack=$((slack + noise))
    ! grep -qx 'aof-timestamp-enabled yes' "$shared/declared.conf" || slack=$((slack + TIMESTAMP_BYTES))
    lacking=$((written - reached))
    if [ "$lacking" -le "$slack" ]; then
        echo covered
    elif only_deletes "$1" $((lacking - slack)); then
        echo "covered $lacking"
    else
        echo "lacking $lacking"
    fi
}
