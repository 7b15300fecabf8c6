#!/usr/bin/env bash
# Provides Chromium, for the test that opens the live page.
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/../lib.sh"
STEP_NAME=browser

install_package() {
    export DEBIAN_FRONTEND=noninteractive
    apt-get -q update
    apt-get install -qy --no-install-recommends -o DPkg::Lock::Timeout=120 chromium
}

main() {
    if ! command -v chromium >/dev/null 2>&1; then
        can_install_packages || die "$EXIT_UNREACHABLE" "chromium is missing, and only root on Debian installs it here"
        take_lock browser
        run_shown "installing chromium" "$LOG_ROOT/browser-apt.log" bash "$0" work install_package ||
            die "$EXIT_UNREACHABLE" "apt-get could not install chromium (log $LOG_ROOT/browser-apt.log)"
        drop_lock
    fi
    say "chromium is there"
}

case "${1:-}" in
work) "$2" ;; # in a shell of its own: "set -e" does not hold inside "... ||"
*) handle_interrupts && main ;;
esac
