#!/usr/bin/env bash
# Creates the virtual environment .venv with exactly the locked packages of the toolkit and of the recipes, checked against their
# hashes.
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/../lib.sh"
STEP_NAME=python

VENV="$REPO_ROOT/.venv"
# Written last, with a hash of the locked packages: an incomplete or outdated environment has no such file, or another hash.
STAMP="$VENV/.complete"

# find_python: the first interpreter that is 3.15 or newer and can create virtual environments. Not that of .venv, which is first on
# PATH after `source env.sh` and about to be removed.
find_python() {
    local name path
    for name in "${PYTHON:-}" python3 python3.15; do
        while [ -n "$name" ] && read -r path; do
            case "$path" in "$VENV"/*) continue ;; esac
            if "$path" -c 'import ensurepip, sys, venv; sys.exit(sys.version_info < (3, 15))' 2>/dev/null; then
                printf '%s\n' "$path"
                return
            fi
        done < <(type -aP "$name")
    done
    return 1
}

# The stamp includes the checkout's path, because the scripts of a virtual environment contain absolute paths.
wanted_stamp() { printf '%s %s\n' "$(hash_of requirements.txt topologies/recipes/requirements.txt)" "$REPO_ROOT"; }

is_complete() {
    [ "$(cat "$STAMP" 2>/dev/null)" = "$(wanted_stamp)" ] && "$VENV/bin/python" -S -c '' 2>/dev/null
}

pip_install() { "$VENV/bin/python" -m pip install --disable-pip-version-check --no-input --require-hashes "$@"; }

has_pip() {
    local version
    version="$(sed -n 's/^pip==\([^ ]*\).*/\1/p' "$TOOLCHAIN_SOURCE/pip.txt")"
    compgen -G "$VENV/lib/python*/site-packages/pip-$version.dist-info" >/dev/null
}

describe() { "$VENV/bin/python" -S -c 'import sys; print("%d.%d.%d" % sys.version_info[:3])'; }

# Starts from an empty folder, so that no package of an earlier set stays.
make_environment() {
    local python="$1"
    rm -rf "$VENV"
    "$python" -m venv "$VENV"
    pip_install --requirement "$TOOLCHAIN_SOURCE/pip.txt"
    pip_install --requirement "$REPO_ROOT/requirements.txt" --requirement "$REPO_ROOT/topologies/recipes/requirements.txt"
    # So that scripts and the Pulumi program can import the packages of this checkout.
    local site
    site="$("$VENV/bin/python" -c 'import sysconfig; print(sysconfig.get_path("purelib"))')"
    printf '%s\n' "$REPO_ROOT" >"$site/redis-topologies.pth"
    wanted_stamp >"$STAMP"
}

# The command of the installed package, for this checkout.
add_command() {
    local command="$VENV/bin/redis-topologies"
    [ -x "$command" ] && return
    # Both sh and Python read this file, because the path in a #! line cannot contain a space.
    cat >"$command.$$" <<EOF
#!/bin/sh
"exec" "$VENV/bin/python" "\$0" "\$@"
from topologies.commands.main import main

main()
EOF
    chmod +x "$command.$$"
    mv "$command.$$" "$command"
}

main() {
    local python
    if is_complete; then
        add_command
        has_pip || pip_install --quiet --requirement "$TOOLCHAIN_SOURCE/pip.txt" || true # an older one works, too
        say "$(describe) with the locked packages in .venv"
        return
    fi
    python="$(find_python)" || die "$EXIT_UNREACHABLE" "no Python 3.15 or newer with its venv module was found;" \
        "install one (with uv: uv python install 3.15) or name one: PYTHON=/path/to/python3 make setup"
    take_lock "python-$(printf '%s' "$REPO_ROOT" | "${SHA256[@]}" | cut -c1-16)" # every checkout has its own .venv
    is_complete || run_shown "installing locked packages into .venv" "$LOG_ROOT/python.log" bash "$0" work "$python" ||
        die "$EXIT_UNREACHABLE" "the packages of requirements.txt could not be installed (log $LOG_ROOT/python.log);" \
            "check the connection to the package index and the free disk space, then run make setup again"
    drop_lock
    add_command
    say "$(describe) with the locked packages in .venv (installed)"
}

case "${1:-}" in
work) make_environment "$2" ;; # in a new shell, because "set -e" has no effect inside "... ||"
*) handle_interrupts && main ;;
esac
