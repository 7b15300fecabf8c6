#!/usr/bin/env bash
# PHP and its Redis extension from Debian, for the test that sends a PHP application through a failover.
set -euo pipefail
# shellcheck source=toolchain/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../lib.sh"
STEP_NAME=php

has_extension() { php --ri redis >/dev/null 2>&1; }

install_packages() {
    apt-get -q update
    DEBIAN_FRONTEND=noninteractive apt-get install -qy --no-install-recommends -o DPkg::Lock::Timeout=120 php-cli php-redis
}

main() {
    take_lock php
    if ! has_extension; then
        if ! can_install_packages; then
            die "$EXIT_UNREACHABLE" "PHP with its Redis extension is missing, and only root on Debian installs it here"
        fi
        run_shown "installing php" "$LOG_ROOT/php.log" bash "$0" work install_packages ||
            die "$EXIT_UNREACHABLE" "apt-get could not install php-cli and php-redis (log $LOG_ROOT/php.log)"
    fi
    say "$(php -r 'echo "PHP ", PHP_VERSION, ", phpredis ", phpversion("redis");')"
    drop_lock
}

case "${1:-}" in
work) "$2" ;; # in a shell of its own: "set -e" does not hold inside "... ||"
*) handle_interrupts && main ;;
esac
