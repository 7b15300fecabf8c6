#!/usr/bin/env bash
# Builds the toolkit's images ahead of their first use; see toolchain/images.py.
#
# usage: images.sh [--rebuild] NAME|all ...
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
bash toolchain/steps/python.sh >/dev/null
# shellcheck source=/dev/null
. ./env.sh
exec python -m toolchain.images "$@"
