# Login with a password alone, or with none. That is the user `default`, as whom a server also replays its append-only file: with an application's rights
# it would silently skip commands in transactions and scripts. So every server starts with `default` off and all rights (loading.acl).
# When its data is loaded, `default` becomes what users.acl says, in one command.
. "$scripts/revocation.sh"

default_rules() { without_revoked "$shared/users.acl" | sed -n 's/^user default //p'; }

has_password_login() { default_rules | grep -q '^reset on '; }

# "open" or "closed" for a restore; nothing when the server does not say.
restore_state() {
    case $(me CONFIG GET proc-title-template) in
        *' closed-for-restore:'*) echo closed ;;
        *' redis-topologies:'*) echo open ;;
    esac
}

# From then on ACL LOAD reads the declared users. With loading.acl it would give all rights to those who are logged in as `default`.
await_loaded_data() {
    until [ "$(me INFO persistence | field loading)" = 0 ]; do
        alive || return
        sleep 0.1
    done
    until ln -sfn "$shared/users.acl" "$DATA/active.acl"; do
        alive || return
        sleep 1
    done
}

set_default_user() (
    set -f # the rules hold asterisks
    # shellcheck disable=SC2046 # one argument for each rule; they hold hashes, no passwords
    [ "$(me ACL SETUSER default $(default_rules) $(write_ban_rules))" = OK ]
)

is_default_off() { me ACL LIST | grep -q '^user default off'; }

# This also drops every connection that has not logged in yet, such as that of a restore, so it must not run needlessly.
lock_default_out() { printf '%s\n' MULTI 'ACL SETUSER default off' 'CLIENT KILL USER default' EXEC | me >/dev/null; }

# Runs beside the server. On a node that is closed for a restore, the end of the restore turns the login on.
# The server is asked again after the change, because it may have been closed in between.
allow_password_login() {
    local is_set=''
    await_loaded_data || return
    has_password_login || return 0
    while alive; do
        case $(restore_state),$is_set in
            open,yes) return 0 ;;
            open,)
                has_password_login || return 0
                if set_default_user; then
                    is_set=yes
                    continue
                fi
                ;;
            closed,*)
                if is_default_off; then return 0; fi
                lock_default_out
                is_set=''
                ;;
        esac
        sleep 0.1
    done
}
