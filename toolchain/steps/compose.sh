#!/usr/bin/env bash
# Provides Debian's docker-compose, for the test of examples/compose.
set -euo pipefail
# shellcheck source=toolchain/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../lib.sh"
STEP_NAME=compose

has_compose() { docker compose version >/dev/null 2>&1 || command -v docker-compose >/dev/null 2>&1; }

install_package() {
    export DEBIAN_FRONTEND=noninteractive
    apt-get -q update
    apt-get install -qy --no-install-recommends -o DPkg::Lock::Timeout=120 docker-compose
}

main() {
    if ! has_compose; then
        can_install_packages || die "$EXIT_UNREACHABLE" "Docker Compose is missing, and only root on Debian installs it here"
        take_lock compose
        run_shown "installing docker-compose" "$LOG_ROOT/compose-apt.log" bash "$0" work install_package ||
            die "$EXIT_UNREACHABLE" "apt-get could not install docker-compose (log $LOG_ROOT/compose-apt.log)"
        drop_lock
    fi
    say "Docker Compose is there"
}

case "${1:-}" in
work) "$2" ;; # in a shell of its own: "set -e" does not hold inside "... ||"
*) handle_interrupts && main ;;
esac
