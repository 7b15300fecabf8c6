# Revokes an old password when its grace period ends, and closes the connections that may have used it. No command has to run then.
#
# operations/rotation/revocations.py writes $shared/revocations. A line is "UNIX_TIME USER HASH ADDRESS…", where the addresses are
# those whose connections stay. Hashes reach other programs on standard input only: a password that a person chose can be guessed from one.
DRAIN_SECONDS=5          # for requests that are under way, and for clients that replace their connections anyway
LONGEST_SLEEP_SECONDS=10 # `sleep` does not count the time for which a machine is suspended

# is_in_use USER HASH: whether it is the user's current password. An old one can become that again before the list is rewritten.
is_in_use() {
    local user="$1" hash="$2" line
    while read -r line; do
        case $line in "user $user reset on #$hash "*) return 0 ;; esac
    done < "$shared/users.acl"
    return 1
}

# due_revocations NOW: prints the lines whose time has come, without that time.
due_revocations() {
    local now="$1" deadline user hash spared
    [ -s "$shared/revocations" ] || return 0
    while read -r deadline user hash spared; do
        if [ "$deadline" -le "$now" ] && ! is_in_use "$user" "$hash"; then
            echo "$user $hash $spared"
        fi
    done < "$shared/revocations"
}

# next_deadline NOW: prints the first time after NOW, if there is one. The lines are sorted.
next_deadline() {
    local now="$1" deadline
    while read -r deadline _; do
        if [ "$deadline" -gt "$now" ]; then
            echo "$deadline"
            break
        fi
    done < "$shared/revocations"
}

# Before the server runs

# without_revoked FILE: prints an ACL file without the passwords whose time has come.
without_revoked() {
    local file="$1" user hash
    due_revocations "$(date +%s)" | while read -r user hash _; do
        echo "/^user $user /s/ #$hash//"
    done | sed -f /dev/stdin "$file"
}

# users_at_start NAME: prints the path of a shared ACL file, or of a copy without the passwords that it must not bring back.
users_at_start() {
    local name="$1" users
    if [ -s "$shared/revocations" ]; then
        due_revocations "$(date +%s)" > "$RUN/revoked" # no connection can have used these
        users=$(without_revoked "$shared/$name")
        [ -n "$users" ] || die "cannot read $shared/$name" # a server without users would let everybody in
        if [ "$users" != "$(cat "$shared/$name")" ]; then
            replace "$RUN/$name" "$users"
            echo "$RUN/$name"
            return
        fi
    fi
    echo "$shared/$name"
}

# While it runs

# has_password USER HASH: whether the ACL LIST on standard input has it.
has_password() {
    local user="$1" hash="$2" line
    while read -r line; do
        case "$line " in "user $user "*" #$hash "*) return 0 ;; esac
    done
    return 1
}

was_revoked() {
    local user="$1" hash="$2" known_user known_hash
    [ -e "$RUN/revoked" ] || return 1
    while read -r known_user known_hash _; do
        [ "$known_user $known_hash" != "$user $hash" ] || return 0
    done < "$RUN/revoked"
    return 1
}

# closing_commands USER SPARED_ADDRESSES: prints a command for each connection of the user. A server does not know which password it used.
# Podman can make a published port's clients appear at the node's own address, so that one is never spared.
closing_commands() {
    local user="$1" spared="$2" clients id address login
    clients=$(reply_seconds=30 me CLIENT LIST)
    case $clients in id=*) ;; *) return 1 ;; esac
    printf '%s\n' "$clients" | sed -nE 's/^id=([0-9]+) addr=([^ ]*):[0-9]+ .* user=([^ ]+).*/\1 \2 \3/p' | while read -r id address login; do
        [ "$login" = "$user" ] || continue
        if [ "$address" = "$ADDRESS" ] || ! is_among "$address" "$spared"; then
            echo "CLIENT KILL ID $id"
        fi
    done
}

# revoke USERS: takes the due lines from standard input. USERS is the server's ACL LIST. It notes the connections in $RUN/closing.
revoke() {
    local users="$1" user hash spared
    while read -r user hash spared; do
        if printf '%s\n' "$users" | has_password "$user" "$hash"; then
            [ "$(echo "ACL SETUSER $user !$hash" | me)" = OK ] || return 1
            say "revoked an old password of $user"
        elif was_revoked "$user" "$hash"; then
            continue
        fi
        closing_commands "$user" "$spared" >> "$RUN/closing" < /dev/null || return 1
    done
}

close_connections() {
    local commands replies
    [ -s "$RUN/closing" ] || return 0
    commands=$(cat "$RUN/closing")
    sleep "$DRAIN_SECONDS"
    replies=$(printf '%s\n' "$commands" | reply_seconds=30 me)
    [ "$(printf '%s\n' "$replies" | grep -c '^[01]$')" -eq "$(how_many "$commands")" ] || return 1
    say "closed $(printf '%s\n' "$replies" | grep -c '^1$') connections that may have used a revoked password"
    rm -f "$RUN/closing"
}

# revoke_due NOW: false if the server did not take a command. It may be killed and run again at any point.
revoke_due() {
    local now="$1" due users
    due=$(due_revocations "$now")
    if [ -n "$due" ]; then
        users=$(me ACL LIST)
        case $users in 'user '*) ;; *) return 1 ;; esac
        printf '%s\n' "$due" | revoke "$users" || return 1
    fi
    printf '%s\n' "$due" > "$RUN/revoked"
    close_connections
}

sleep_until() {
    local deadline="$1" left
    while left=$((deadline - $(date +%s))) && [ "$left" -gt 0 ]; do
        sleep $((left < LONGEST_SLEEP_SECONDS ? left : LONGEST_SLEEP_SECONDS))
    done
}

# It ends after the last deadline, so it costs nothing outside a grace period.
watch_deadlines() {
    local pid now deadline
    read -r pid _ < /proc/self/stat
    echo "$pid" > "$RUN/watch_deadlines"
    while :; do
        now=$(date +%s)
        if ! revoke_due "$now"; then
            sleep 1
            continue
        fi
        deadline=$(next_deadline "$now")
        [ -n "$deadline" ] || break
        sleep_until "$deadline"
    done
    echo finished > "$RUN/watch_deadlines"
}

# shellcheck disable=SC2154 # `read_task` sets task_state
start_revocations() {
    [ -s "$shared/revocations" ] || return 0
    read_task watch_deadlines
    case $task_state in
        new | dead) watch_deadlines < /dev/null & ;;
    esac
}
