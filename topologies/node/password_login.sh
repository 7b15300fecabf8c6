# Login with a password alone. That is the user `default`, as whom a server also replays its append-only file: with an application's rights
# it would silently skip commands in transactions and scripts. So a server starts with `default` off and all rights (users.acl). When its
# data is loaded, `default` gets the password and the rights of `app` in one command.

is_closed_for_restore() { me CONFIG GET proc-title-template | grep -q ' closed-for-restore:'; }

set_default_user() {
    set -f # the rules hold asterisks
    # shellcheck disable=SC2046 # one argument for each rule; the file has hashes, no passwords
    me ACL SETUSER default $(cat "$shared/default.acl")
    set +f
}

# Runs beside the server. On a node that is closed for a restore, the end of the restore does this.
allow_password_login() {
    while [ -s "$shared/default.acl" ] && alive; do
        if [ "$(me INFO persistence | field loading)" = 0 ]; then
            is_closed_for_restore && return
            [ "$(set_default_user)" = OK ] && break
        fi
        sleep 0.05
    done
    if [ -s "$shared/default.acl" ] && is_closed_for_restore; then # it was closed in between
        me ACL SETUSER default off >/dev/null
        me CLIENT KILL USER default >/dev/null
    fi
}
