# Tells a standby how old the data is that this server starts with (docs/decisions/standby.md).
# A server that loads an append-only file forgets its replication offset, so its current files look like those of last week.
HEARTBEAT=$DATA/heartbeat # "crash-TIME" or "clean-TIME": how the last run ended, and when it opened. The file's own time is its end.

may_have_standby() { [ "$TLS_MODE" = required ] && [ "$TOPOLOGY" != cluster ]; }

# has_own_log END: true when the append-only file is the one that the last run wrote, and nobody has changed it since.
has_own_log() {
    local ended_at="$1" part
    if [ "$(last_append_only)" != yes ] || [ ! -e "$PINNED/$MANIFEST" ]; then
        return 1
    fi
    is_pin_current || return 1
    for part in $(log_files "$PINNED"); do
        [ "$(date -r "$part" +%s)" -le $((ended_at + 2)) ] || return 1
    done
}

# Prints "ENDING-BEGIN-END" of the last run, in Unix times. False unless this run has all its writes, or a restore has given them up.
last_run() {
    local ended_at ending='' began_at=''
    ended_at=$(date -r "$HEARTBEAT" +%s 2>/dev/null) || return 1
    IFS=- read -r ending began_at < "$HEARTBEAT"
    if [ -e "$DATA/fenced" ]; then
        ending=restore
    elif ! has_own_log "$ended_at"; then
        return 1
    fi
    case $began_at in
        '' | *[!0-9]*) echo "$ended_at" ;; # release 0.4 leaves the file empty
        *) echo "$ending-$began_at-$ended_at" ;;
    esac
}

# Prints the path of server.conf, through a link that is named after the last run: a standby may read only INFO, which shows this path.
dated_server_conf() {
    local folder
    if may_have_standby && folder=/tmp/complete-until-$(last_run); then
        if ln -sfn "$DATA" "$folder" 2>/dev/null; then
            echo "$folder/server.conf"
            return
        fi
    fi
    rm -f "$HEARTBEAT"
    echo "$DATA/server.conf"
}

# True once the data is loaded, which is when the ACL file is switched, and no restore is under way.
is_open_to_applications() { [ "$DATA/active.acl" -ef "$shared/users.acl" ] && [ ! -e "$DATA/fenced" ]; }

# record_heartbeat ENDING: a run counts once it is open to applications.
record_heartbeat() {
    local ending="$1" began_at
    if [ ! -s "$RUN/opened" ]; then
        if ! may_have_standby || ! is_open_to_applications; then
            return 0
        fi
        date +%s > "$RUN/opened"
    fi
    read -r began_at < "$RUN/opened" || return 1
    echo "$ending-$began_at" 1<> "$HEARTBEAT"
}

# One step of the watcher: standby.sh starts those of its jobs again that a restart or a kill has ended.
resume_standby_jobs() {
    [ -e "$DATA/site/link" ] || return 0
    if [ -e "$DATA/site/fence" ] || [ -e /tmp/standby-follow.pid ]; then
        sh "$scripts/standby.sh" "$config" resume
    fi
}
