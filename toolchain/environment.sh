#!/usr/bin/env bash
# Prints the settings of env.sh as shell commands; creates the passphrase and the state folder when they are missing.
# It is a process of its own, so that no other variable gets into the user's shell.
set -euo pipefail
# After a failure, sourcing env.sh fails too.
trap '[ $? -eq 0 ] || echo false' EXIT
REPO_ROOT="$(cd "$(dirname "${BASH_SOURCE[0]}")/.." >/dev/null && pwd)"
USER_PATH="$PATH" USER_HOME="${HOME:-}"
. "$REPO_ROOT/toolchain/paths.sh"

quoted() {
    local quote="'" escaped="'\"'\"'"
    printf "'%s'" "${1//$quote/$escaped}"
}

set_variable() { printf 'export %s=%s\n' "$1" "$(quoted "$2")"; }

# The output `inventory` has hundreds of lines. An exported option would hide the outputs of the user's other projects too.
# A user's own alias or function stays.
hide_outputs_in_checkout() {
    local definition
    definition="pulumi() {
        if [ . -ef $(quoted "$REPO_ROOT") ]; then
            PULUMI_OPTION_SUPPRESS_OUTPUTS=\${PULUMI_OPTION_SUPPRESS_OUTPUTS:-true} command pulumi \"\$@\"
        else
            command pulumi \"\$@\"
        fi
    }"
    echo "case \$(command -v pulumi || true) in /*) eval $(quoted "$definition") ;; esac"
}

# in_front DIR: USER_PATH with DIR first; a second `source env.sh` does not make it longer.
in_front() {
    case ":$USER_PATH:" in
    *":$1:"*) ;;
    *) USER_PATH="$1:$USER_PATH" ;;
    esac
}

# make_passphrase FILE: creates FILE atomically and privately. If two shells race, both use the winner's passphrase.
make_passphrase() {
    umask 077
    od -An -v -N32 -tx1 /dev/urandom | tr -d ' \n' >"$1.$$"
    ln "$1.$$" "$1" 2>/dev/null || true
    rm -f "$1.$$"
}

has_local_stacks() {
    case "${PULUMI_BACKEND_URL:-}" in
    "" | "file://$STATE_ROOT/pulumi" | "file://$STATE_ROOT/pulumi?"*) ;;
    *) return 1 ;;
    esac
    ls "$STATE_ROOT"/pulumi/.pulumi/stacks/redis-topologies/*.json >/dev/null 2>&1
}

if [ -d "$TOOLCHAIN_BIN" ]; then in_front "$TOOLCHAIN_BIN"; fi
in_front "$REPO_ROOT/.venv/bin"
set_variable PATH "$USER_PATH"
hide_outputs_in_checkout
set_variable PULUMI_SKIP_UPDATE_CHECK true
set_variable PULUMI_HIDE_NOTIFICATIONS true
set_variable PULUMI_HOME "$PULUMI_HOME"
set_variable REDIS_TOPOLOGIES_EMPTY "" # see EMPTY_VARIABLE in topologies/stack/pulumi_cli/workspace.py
if [ -z "$USER_HOME" ]; then set_variable HOME "$HOME"; fi

# State in local files, unless another backend is named. Set before anything can fail: without it Pulumi might use another one.
if [ -z "${PULUMI_BACKEND_URL:-}" ]; then
    set_variable PULUMI_BACKEND_URL "file://$STATE_ROOT/pulumi?metadata=skip" # see WITHOUT_METADATA in topologies/stack/pulumi_cli/backend.py
    private_folder "$STATE_ROOT/pulumi"
fi
# Create a passphrase for this machine unless one is given; an empty PULUMI_CONFIG_PASSPHRASE counts as given.
if [ -z "${PULUMI_CONFIG_PASSPHRASE+set}" ] && [ -z "${PULUMI_CONFIG_PASSPHRASE_FILE:-}" ]; then
    private_folder "$STATE_ROOT"
    if [ ! -s "$STATE_ROOT/passphrase" ] && has_local_stacks; then
        echo "env.sh: there are stacks, but their passphrase is not in $STATE_ROOT/passphrase;" \
            "put that file back, or set PULUMI_CONFIG_PASSPHRASE" >&2
    else
        [ -s "$STATE_ROOT/passphrase" ] || make_passphrase "$STATE_ROOT/passphrase"
        set_variable PULUMI_CONFIG_PASSPHRASE_FILE "$STATE_ROOT/passphrase"
    fi
fi
private_folder "$PULUMI_HOME" # plugins
if [ -f "$REPO_ROOT/.venv/.complete" ] && [ -x "$REPO_ROOT/.venv/bin/python" ]; then
    PYTHONPATH="$REPO_ROOT" "$REPO_ROOT/.venv/bin/python" -S -P -m toolchain.docker_environment
else
    echo "env.sh: this checkout is not set up yet; run make -C '$REPO_ROOT' setup, then source env.sh again" >&2
fi
