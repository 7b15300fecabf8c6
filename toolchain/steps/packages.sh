#!/usr/bin/env bash
# Installs the Debian packages that the other steps need, when their programs are missing.
#
# usage: packages.sh [lint]   with lint: what `make check` and the tests of the node scripts need instead, so no Docker
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/../lib.sh"
STEP_NAME=packages

missing=()
PURPOSE="${2:-${1:-}}" # after "work", if that is given

# need PACKAGES TEST...: adds PACKAGES to the missing ones when TEST fails.
need() {
    local packages="$1" package
    shift
    "$@" >/dev/null 2>&1 && return
    for package in $packages; do
        [[ " ${missing[*]:-} " == *" $package "* ]] || missing+=("$package")
    done
}

has() { command -v "$1"; }

# With an engine that runs already, or on another machine (DOCKER_HOST, a context), none has to be installed.
has_engine() { [ -n "${DOCKER_HOST:-}" ] || command -v dockerd || within 10 docker version; }

# Since Debian 13 the client is a separate package.
client_package() { apt-cache show docker-cli 2>/dev/null | grep '^Package:' >/dev/null && echo docker-cli || echo docker.io; }

find_missing() {
    missing=()
    if is_debian; then need ca-certificates test -s /etc/ssl/certs/ca-certificates.crt; fi
    if [ "$PURPOSE" = lint ]; then
        need busybox has busybox # the node scripts are tested with it
        return
    fi
    if ! has docker >/dev/null; then missing+=("$(client_package)"); fi
    need "docker.io iptables" has_engine
    need procps has pgrep
    need curl has curl
}

install_missing() {
    local options=(-qy --no-install-recommends -o DPkg::Lock::Timeout=120)
    export DEBIAN_FRONTEND=noninteractive
    apt-get -q update
    find_missing # the updated package lists may have other names
    apt-get install "${options[@]}" "${missing[@]}"
}

main() {
    find_missing
    if [ "${#missing[@]}" -eq 0 ]; then
        say "all there"
        return
    fi
    # Not every machine needs all of them. A later step that cannot work without one says so.
    if ! can_install_packages; then
        say "not installed, as that takes root on Debian: ${missing[*]}"
        return
    fi
    take_lock packages
    run_shown "installing ${missing[*]}" "$LOG_ROOT/apt.log" bash "$0" work "$PURPOSE" ||
        die "$EXIT_UNREACHABLE" "apt-get could not install: ${missing[*]} (log $LOG_ROOT/apt.log)"
    drop_lock
    say "installed ${missing[*]}"
}

case "${1:-}" in
work) install_missing ;;
*) handle_interrupts && main ;;
esac
