#!/usr/bin/env bash
# Runs shellcheck on every shell script.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

if ! command -v shellcheck >/dev/null 2>&1; then
    echo "error: shellcheck is not installed; install it (Debian: apt-get install shellcheck, macOS: brew install shellcheck) and run make lint again" >&2
    exit 69
fi
scripts=(env.sh .ci/*)
while IFS= read -r script; do scripts+=("$script"); done < <(
    find bench examples tests toolchain topologies \( -name node_modules -o -name .venv \) -prune -o -name '*.sh' -print
)
shellcheck --external-sources --source-path=SCRIPTDIR "${scripts[@]}"
echo "shellcheck: ${#scripts[@]} scripts pass"
