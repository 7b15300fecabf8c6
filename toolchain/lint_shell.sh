#!/usr/bin/env bash
# Runs shellcheck on every shell script. It comes with the locked Python packages, so run `source env.sh` first.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

command -v shellcheck >/dev/null || { echo "shellcheck is missing; on Linux on ARM, install it with apt-get install shellcheck" >&2; exit 69; }

scripts=(env.sh .ci/*)
while IFS= read -r script; do scripts+=("$script"); done < <(
    find bench examples tests toolchain topologies \( -name node_modules -o -name .venv \) -prune -o -name '*.sh' -print
)
shellcheck --external-sources --source-path=SCRIPTDIR "${scripts[@]}"
echo "shellcheck: ${#scripts[@]} scripts pass"
