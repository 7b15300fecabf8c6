# Tells a standby how old the data is that this server starts with (docs/decisions/standby.md).
# A server that loads an append-only file forgets its replication offset, so its current files look like those of last week.
HEARTBEAT=$DATA/heartbeat

may_have_standby() { [ "$TLS_MODE" = required ] && [ "$TOPOLOGY" != cluster ]; }

# The Unix time until which the append-only file has every write. False if there is none, or somebody has replaced it.
complete_until() {
    [ "$(last_append_only)" = yes ] && is_pin_current && stopped_at=$(date -r "$HEARTBEAT" +%s 2>/dev/null) || return
    for log in "$PINNED"/appendonlydir/*; do
        [ "$log" -ef "$DATA/appendonlydir/${log##*/}" ] && [ "$(date -r "$log" +%s)" -le $((stopped_at + 2)) ] || return
    done
    echo "$stopped_at"
}

# The path of server.conf, through a link that is named after that time: a standby may read only INFO, which shows this path.
dated_server_conf() {
    if may_have_standby && folder=/tmp/complete-until-$(complete_until) && ln -sfn "$DATA" "$folder" 2>/dev/null; then
        echo "$folder/server.conf"
    else
        rm -f "$HEARTBEAT"
        echo "$DATA/server.conf"
    fi
}

# Runs beside the server. The heartbeat begins when the data is loaded, which is when password_login.sh switches the ACL file.
serve_other_site() {
    [ ! -e "$DATA/site/fence" ] || sh "$scripts/standby.sh" "$config" fence
    while may_have_standby && alive; do
        [ ! "$DATA/active.acl" -ef "$shared/users.acl" ] || true 2>/dev/null > "$HEARTBEAT"
        sleep 1
    done
}
