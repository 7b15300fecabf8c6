# Login with a password alone. That is the user `default`, as whom a server also replays its append-only file: with an application's rights
# it would silently skip commands in transactions and scripts. So every server starts with `default` off and all rights (loading.acl).
# When its data is loaded, `default` becomes what users.acl says, in one command.

default_rules() { sed -n 's/^user default //p' "$shared/users.acl"; }

has_password_login() { default_rules | grep -q '^reset on '; }

is_closed_for_restore() { me CONFIG GET proc-title-template | grep -q ' closed-for-restore:'; }

# From then on ACL LOAD reads the declared users. With loading.acl it would give all rights to those who are logged in as `default`.
await_loaded_data() {
    until [ "$(me INFO persistence | field loading)" = 0 ]; do
        alive || return 1
        sleep 0.1
    done
    ln -sf "$shared/users.acl" "$DATA/active.acl"
}

set_default_user() {
    set -f # the rules hold asterisks
    # shellcheck disable=SC2046 # one argument for each rule; they hold hashes, no passwords
    me ACL SETUSER default $(default_rules)
    set +f
}

# Runs beside the server. On a node that is closed for a restore, the end of the restore turns the login on.
allow_password_login() {
    has_password_login || { await_loaded_data & return; }
    await_loaded_data || return
    while has_password_login && alive && ! is_closed_for_restore; do
        [ "$(set_default_user)" = OK ] && break
        sleep 0.1
    done
    if is_closed_for_restore; then # it may have been closed in between
        me ACL SETUSER default off >/dev/null
        me CLIENT KILL USER default >/dev/null
    fi
}
