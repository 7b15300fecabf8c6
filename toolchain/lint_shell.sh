#!/usr/bin/env bash
# Runs shellcheck on every shell script, except those that are unchanged since they were listed in lint_shell.exempt.
set -euo pipefail
shopt -s globstar
cd "$(dirname "${BASH_SOURCE[0]}")/.."

if ! command -v shellcheck >/dev/null 2>&1; then
    echo "error: shellcheck is not installed; install it (Debian: apt-get install shellcheck) and run make lint again" >&2
    exit 69
fi
mapfile -t scripts < <(
    sha256sum env.sh .ci/* examples/ci/*.sh {tests,toolchain,topologies}/**/*.sh |
        grep --invert-match --line-regexp --fixed-strings --file toolchain/lint_shell.exempt | cut -c67-
)
shellcheck --external-sources --source-path=SCRIPTDIR "${scripts[@]}"
echo "shellcheck: ${#scripts[@]} scripts pass"
