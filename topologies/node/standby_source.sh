# Tells a standby how old the data is that this server starts with (docs/decisions/standby.md).
# A server that loads an append-only file forgets its replication offset, so its current files look like those of last week.
HEARTBEAT=$DATA/heartbeat # "crash-TIME" or "clean-TIME": how the last run ended, and when it opened. The file's own time is its end.

may_have_standby() { [ "$TLS_MODE" = required ] && [ "$TOPOLOGY" != cluster ]; }

# has_own_log END: true when the append-only file is the one that the last run wrote, and nobody has changed it since.
has_own_log() {
    local file
    [ "$(last_append_only)" = yes ] && [ -e "$PINNED/$MANIFEST" ] && is_pin_current || return
    for file in $(log_files "$PINNED"); do [ "$(date -r "$file" +%s)" -le $(($1 + 2)) ] || return; done
}

# "ENDING-BEGIN-END" of the last run, in Unix times. False unless this run has all its writes, or a restore has given them up.
last_run() {
    local end ending='' begin=''
    end=$(date -r "$HEARTBEAT" +%s 2>/dev/null) || return
    IFS=- read -r ending begin < "$HEARTBEAT" # release 0.4 leaves it empty
    if [ -e "$DATA/fenced" ]; then ending=restore; else has_own_log "$end" || return; fi
    case $begin in '' | *[!0-9]*) echo "$end" ;; *) echo "$ending-$begin-$end" ;; esac
}

# The path of server.conf, through a link that is named after the last run: a standby may read only INFO, which shows this path.
dated_server_conf() {
    local folder
    if may_have_standby && folder=/tmp/complete-until-$(last_run) && ln -sfn "$DATA" "$folder" 2>/dev/null; then
        echo "$folder/server.conf"
    else
        rm -f "$HEARTBEAT"
        echo "$DATA/server.conf"
    fi
}

# record_heartbeat ENDING: a run counts once its data is loaded, which is when the ACL file is switched, and no restore is under way.
record_heartbeat() {
    local begin
    if [ ! -s "$RUN/opened" ]; then
        may_have_standby && [ "$DATA/active.acl" -ef "$shared/users.acl" ] && [ ! -e "$DATA/fenced" ] || return 0
        date +%s > "$RUN/opened"
    fi
    read -r begin < "$RUN/opened" && echo "$1-$begin" 1<> "$HEARTBEAT"
}

# One step of the watcher: standby.sh starts those of its jobs again that a restart or a kill has ended.
resume_standby_jobs() {
    [ -e "$DATA/site/link" ] && { [ -e "$DATA/site/fence" ] || [ -e /tmp/standby-follow.pid ]; } || return 0
    sh "$scripts/standby.sh" "$config" resume
}
