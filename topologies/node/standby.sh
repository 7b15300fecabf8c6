#!/bin/sh
# Runs beside each data node of a standby, and keeps it linked to the other site (docs/decisions/standby.md). Begin to read at `follow`.
# usage: standby.sh NODE_DIRECTORY start | stop | fence | resume | probe
# shellcheck disable=SC2034 # the sourced scripts read these variables
set -u
config=$1 action=$2 TLS=tls
scripts=${0%/*}
. "$config/node.env"
shared=${config%/*}/$KIND
. "$scripts/common.sh"
. "$scripts/standby_choice.sh"
. "$scripts/standby_fence.sh"
umask 077

SITE=$DATA/site # docs/decisions/standby.md lists its files
HELD=$SITE/held.rdb
JOBS=/tmp/standby
ANSWERS=$JOBS-probe # each job has a folder of its own
PROBE_SECONDS=3
CONNECT_MS=900 # less than the second after which TCP tries again, and might reach a restarted server
NOBODY=127.0.0.1:1

# What the job `follow` carries from one round to the next, besides the facts of standby_choice.sh. SITE/state saves the first five.
judged=-           # the verdict on another history: `older`, `accepted`, `kept:RUN_ID`, or `-` for none
own_history=-      # this node's replication id
own_position=0     # and its offset
synced_at=0        # this node has every write of the other site until that time
heard_at=0         # when it last heard from the other site
has_login=yes      # empty once the server is known to lack the other site's login
checked_history='' # the replication id that the target had before the last attempt to connect
awaited_offset=''  # an offset of the other site's primary that this node has yet to reach
awaited_since=0    # and the time at which the primary had it

# Facts

# ask_other_site HOST:PORT COMMAND…
ask_other_site() {
    local host="${1%:*}" port="${1#*:}"
    shift
    REDISCLI_AUTH=$SOURCE_PASSWORD VALKEYCLI_AUTH=$SOURCE_PASSWORD timeout "$PROBE_SECONDS" "$client" --tls --cacert "$SITE/ca.crt" \
        --user backup -h "$host" -p "$port" "$@" 2>&1
}

probe_node() {
    local address="$1"
    ask_other_site "$address" INFO server persistence stats replication keyspace > "$ANSWERS/$address"
}

probe() {
    local address
    . "$SITE/link"
    for address in $SOURCE_NODES; do
        probe_node "$address" &
    done
    wait
}

# False while the server does not answer, or only a part of its answer can be stored: that would look like a node without keys.
# It ends the job if this is no node of a standby any more.
look_at_self() {
    ask monitor 127.0.0.1 "$PORT" INFO server persistence replication keyspace | cat > "$ANSWERS/self" || return 1
    read_self
    [ -n "$own_role" ] || return 1
    if [ "$own_announced" != 0 ]; then # It was promoted, or is leaving the stack.
        rm -f "$JOBS-follow.pid"
        exit 0
    fi
}

# is_same_process ADDRESS RUN_ID: asks that node again.
is_same_process() {
    local address="$1" run_id="$2"
    probe_node "$address" || return 1
    read_info "$address"
    [ "$info_run_id" = "$run_id" ]
}

# The link

# A replica reconnects by itself, and copies whatever it finds. So it has the login only while it opens a link that was checked.
give_login() {
    has_login=yes
    printf %s "$SOURCE_PASSWORD" |
        me -x CONFIG SET replica-announce-ip "standby.$STACK" tls-ca-cert-file "$SITE/ca.crt" masteruser backup masterauth | grep -qx OK
}

take_login() {
    [ -n "$has_login" ] || return 0
    if [ "$(me CONFIG SET tls-ca-cert-file "$shared/ca.crt" masteruser nobody masterauth nothing)" = OK ]; then
        has_login=''
    fi
}

# replicate HOST:PORT: prints the server's reply.
replicate() {
    local host="${1%:*}" port="${1#*:}"
    me REPLICAOF "$host" "$port"
}

# disconnect UPSTREAM: the server follows that address now, and nobody afterwards.
disconnect() {
    local upstream="$1"
    take_login
    if [ "$upstream" != "$NOBODY" ]; then
        replicate "$NOBODY" >/dev/null
    fi
}

# dial TARGET RUN_ID: the last look at the target comes right before the attempt. It may have died, and be restarting with other data.
dial() {
    local target="$1" run_id="$2"
    [ "$(replicate "$NOBODY" | cut -c 1-2)" = OK ] || return 1
    give_login || return 1
    is_same_process "$target" "$run_id" || return 1
    replicate "$target" >/dev/null
}

# True when the first connection has led to a link. A second one might reach another server than the one that was checked.
await_link() {
    local until_ms=$(($(now_ms) + CONNECT_MS))
    while :; do
        case $(ask monitor 127.0.0.1 "$PORT" ROLE | sed -n 4p) in
            sync | connected) return 0 ;;
            handshake) until_ms=0 ;; # It may wait for a snapshot as long as it takes, but must not connect again.
            connecting) [ "$(now_ms)" -lt "$until_ms" ] || return 1 ;;
            *) return 1 ;;
        esac
        sleep 0.05
    done
}

# connect TARGET: makes one attempt. The state of the link tells how it went.
connect() {
    local target="$1"
    read_info "$target"
    checked_history=$info_history
    dial "$target" "$info_run_id"
    if await_link; then
        take_login
        say "following $target"
    else
        disconnect "$target"
    fi
    look_at_self
}

# This node's data

await_snapshot() {
    local info
    until info=$(me INFO persistence) && [ "$(echo "$info" | field rdb_bgsave_in_progress)" = 0 ]; do
        sleep 0.1
    done
    [ "$(echo "$info" | field rdb_last_bgsave_status)" = ok ]
}

# Writes a snapshot to HELD, which a full copy does not replace.
hold_data() {
    disconnect "$own_upstream"
    me BGSAVE | grep -q started || return 1
    await_snapshot || return 1
    ln -f "$DATA/dump.rdb" "$HELD" || return 1
    if ! grep -q '^save [0-9]' "$shared/declared.conf"; then # nothing would keep that file up to date
        rm "$DATA/dump.rdb"
    fi
}

# keep_held_data [EVIDENCE]: moves HELD to the kept files. EVIDENCE is from `weigh_last_start`.
keep_held_data() {
    local evidence="${1:-none}" folder
    folder=$DATA/kept/$(date -u +%Y%m%dT%H%M%SZ)
    mkdir -p "$DATA/kept" || return 1
    mkdir "$folder" || return 1
    if [ "$evidence" = clean ]; then # After a clean stop the other site has every write, so the copy needs nobody's attention.
        echo covered > "$folder/verdict"
    fi
    mv "$HELD" "$folder/dump.rdb" || return 1
    rm -rf "$DATA/pinned" # or kept_files.sh would keep the same data again
    say "the other site has begun another history: this node's data is kept in $folder"
}

# leave_history EVIDENCE: keeps this node's data aside, so that the next round may connect.
leave_history() {
    local evidence="$1"
    hold_data || return 1
    keep_held_data "$evidence" || return 1
    judged=kept:$source_run
    # The mark tells kept_files.sh that files of this history, which it may pin until the full copy, need no second report.
    mkdir -p "$DATA/histories" || return 1
    true > "$DATA/histories/$own_history.covered"
}

# The target can change its data between the last check and the connection. So the data is on disk before every attempt.
needs_snapshot() {
    if [ "$own_keys" -eq 0 ] || [ -e "$HELD" ]; then
        return 1
    elif [ -n "$own_has_log" ]; then # kept_files.sh holds an append-only file.
        return 1
    else # Before it follows another history, `leave_history` has kept the data.
        source_continues_own_history
    fi
}

# Deletes that snapshot if the link has brought the history that was checked, and keeps it otherwise.
release_held_data() {
    if [ ! -e "$HELD" ] || [ "$own_link" != up ]; then
        return 0
    fi
    if [ "$own_history" = "$checked_history" ]; then
        rm "$HELD"
    else
        keep_held_data
    fi
}

# A round

# take_step STEP TARGET EVIDENCE: acts on the result of `choose_step`. False if this node's data cannot be saved first.
take_step() {
    local chosen="$1" target="$2" evidence="$3"
    case $chosen in
        stay)
            take_login
            if [ "$own_link" = up ] && [ "$own_history" = "$source_history" ]; then
                judged=-
            fi
            ;;
        connect)
            if needs_snapshot; then
                hold_data || return 1
            fi
            connect "$target"
            ;;
        keep) leave_history "$evidence" || return 1 ;;
        older)
            judged=older
            disconnect "$own_upstream"
            ;;
        *) disconnect "$own_upstream" ;;
    esac
    return 0
}

# measure_lag ASKED_AT: moves `synced_at` on, when this node has passed an offset that the other site's primary had at that time.
measure_lag() {
    local asked_at="$1"
    if [ "$own_history" != "$source_history" ]; then
        awaited_offset=''
    elif [ "$own_position" -ge "$source_offset" ]; then
        synced_at=$asked_at
        awaited_offset=''
    elif [ -z "$awaited_offset" ]; then
        awaited_offset=$source_offset
        awaited_since=$asked_at
    elif [ "$own_position" -ge "$awaited_offset" ]; then
        synced_at=$awaited_since
        awaited_offset=$source_offset
        awaited_since=$asked_at
    fi
}

# note_contact NOW: moves `heard_at` on.
note_contact() {
    local now="$1"
    if [ "$own_link" = up ]; then
        heard_at=$((now - own_silence))
    fi
    if [ "$heard_at" -lt "$synced_at" ]; then
        heard_at=$synced_at
    fi
}

# publish_lag NOW: monitoring may read INFO only, so the priority carries the lag: its seconds plus one, or 0 for unknown.
publish_lag() {
    local now="$1" priority
    if [ "$synced_at" -eq 0 ]; then
        priority=0
    elif [ "$now" -gt "$synced_at" ]; then
        priority=$((now - synced_at + 1))
    else
        priority=1
    fi
    if [ "$priority" != "$own_priority" ]; then
        me CONFIG SET replica-priority "$priority" >/dev/null
    fi
}

# save_state OUTCOME: that is the step of this round, or `unsaved`. Commands read the file too.
save_state() {
    local outcome="$1"
    echo "$outcome $judged $own_history $own_position $synced_at $heard_at" > "$SITE/state.new" || return 1
    mv "$SITE/state.new" "$SITE/state"
}

load_state() {
    if ! read -r _ judged own_history own_position synced_at heard_at 2>/dev/null < "$SITE/state"; then
        judged=- own_history=- own_position=0 synced_at=0 heard_at=0
    fi
}

# Looks at both sites, takes one step, and records it. True if the next round should follow at once.
follow_once() {
    local position_before asked_at outcome now
    look_at_self || return 1
    position_before=$own_position
    asked_at=$(date +%s) || return 1
    probe || return 1
    look_at_self || return 1
    if [ -e "$SITE/accept" ] && rm "$SITE/accept"; then
        judged=accepted
    fi

    choose_step "$judged" "$position_before" "$synced_at" "$asked_at"
    outcome=$step
    take_step "$step" "$step_target" "$step_evidence" || outcome=unsaved
    release_held_data

    measure_lag "$asked_at"
    now=$(date +%s)
    note_contact "$now"
    publish_lag "$now"
    save_state "$outcome"
    [ "$outcome" = keep ]
}

follow() {
    trap 'take_login; me CONFIG SET replica-priority 0 >/dev/null; exit' TERM
    load_state
    # An earlier run may have ended during an attempt to connect.
    take_login
    while [ -e "$HELD" ] && ! keep_held_data; do
        sleep 1
    done

    while :; do
        if ! follow_once; then
            sleep 1 &
            wait # unlike `sleep`, a signal ends it
        fi
    done
}

# The jobs `follow` and `fence`. JOBS-NAME.pid has "PID VERSION", the second being that of the scripts which the job runs.

present_version() { cat "$scripts"/standby*.sh | md5sum | cut -c 1-32; }

is_job_process() {
    local pid="$1"
    grep -qs standby.sh "/proc/$pid/cmdline"
}

is_running() {
    local job="$1" pid
    read -r pid _ 2>/dev/null < "$JOBS-$job.pid" && is_job_process "$pid"
}

runs_other_scripts() {
    local job="$1" pid version
    read -r pid version 2>/dev/null < "$JOBS-$job.pid" || return 1
    is_job_process "$pid" && [ "$version" != "$(present_version)" ]
}

# run_once JOB: starts it in the background, unless it runs already.
run_once() {
    local job="$1" ANSWERS="$JOBS-$1" log=/proc/1/fd/1 version
    if is_running "$job"; then
        return 0
    fi
    [ -w "$log" ] || log=/dev/null
    mkdir -p "$ANSWERS" || return 1
    version=$(present_version) || return 1
    "$job" >> "$log" 2>&1 &
    echo "$! $version" > "$JOBS-$job.pid"
}

stop_following() {
    local pid
    read -r pid _ 2>/dev/null < "$JOBS-follow.pid" || pid=''
    rm -f "$JOBS-follow.pid" # The file goes first, so that `resume` does not take the job for one that was killed.
    if [ -z "$pid" ] || ! is_job_process "$pid"; then
        return 0
    fi
    kill "$pid" || return 0
    while is_job_process "$pid"; do
        sleep 0.02
    done
}

start_following() {
    if runs_other_scripts follow; then
        stop_following
    fi
    run_once follow
}

# After a restart, or when a job was killed.
resume_jobs() {
    if [ -e "$SITE/fence" ]; then
        run_once fence
    fi
    if ! is_running follow && [ -e "$JOBS-follow.pid" ]; then
        run_once follow
    fi
}

# False, with the reason, if a node of the other site does not answer.
check_other_site() {
    local address
    mkdir -p "$ANSWERS" || return 1
    probe || return 1
    for address in $SOURCE_NODES; do
        if ! grep -q ^role: "$ANSWERS/$address"; then
            echo "it cannot reach $address. $(head -n 1 "$ANSWERS/$address")"
            return 1
        fi
    done
}

case $action in
    start) start_following ;;
    stop) stop_following ;;
    fence) true > "$SITE/fence" && run_once fence ;;
    resume) resume_jobs ;;
    probe) check_other_site ;;
esac
