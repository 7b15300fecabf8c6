#!/usr/bin/env bash
# Prepares a machine for `pulumi up`. Each step finds out what is missing, and does only that.
#
# usage: setup.sh [IMAGE ...]   images to build now (toolchain/images.py); others are pulled or built when they are first needed
#
# It can be interrupted at any time; the next run continues.
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/lib.sh"

trap 'exit "$EXIT_INTERRUPTED"' INT TERM HUP
for step in packages python engine; do bash "$TOOLCHAIN_SOURCE/steps/$step.sh"; done
if [ "${1:-none}" != none ]; then bash "$TOOLCHAIN_SOURCE/steps/images.sh" "$@"; fi
bash "$TOOLCHAIN_SOURCE/steps/pulumi.sh"
say "ready after $SECONDS s"
