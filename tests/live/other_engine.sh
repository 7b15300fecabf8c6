#!/usr/bin/env bash
# Runs Docker or Podman from Debian forky beside this machine's engine, in the foreground. Needs root.
# usage: other_engine.sh prepare                                unpacks the packages into the cache, once
#        other_engine.sh classic|containerd|podman FOLDER       serves FOLDER/sock, in new network and mount namespaces
set -euo pipefail
# shellcheck source=../../toolchain/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../../toolchain/lib.sh"
export ROOT="$CACHE_ROOT/other-engine"

unpack() {
    local mirror
    # shellcheck disable=SC2016 # apt's own placeholder
    mirror="${DEBIAN_MIRROR:-$(apt-get indextargets --format '$(SITE)' 'Label: Debian' | sed -n 1p)}"
    command -v debootstrap >/dev/null || apt-get -qy install debootstrap
    rm -rf --one-file-system "$ROOT"
    debootstrap --variant=minbase forky "$ROOT" "$mirror" sid
    cp -L /etc/resolv.conf /etc/hosts "$ROOT/etc/"
    apt-config dump | { grep -E '^Acquire::(Check-|https?|Retries|ForceIPv)' || true; } >"$ROOT/etc/apt/apt.conf.d/99machine"
    printf '#!/bin/sh\nexit 101\n' | install /dev/stdin "$ROOT/usr/sbin/policy-rc.d" # no services start
    mount -t proc proc "$ROOT/proc"
    chroot "$ROOT" apt-get -q update
    DEBIAN_FRONTEND=noninteractive chroot "$ROOT" apt-get -qy install --no-install-recommends \
        docker.io iptables nftables iproute2 podman netavark aardvark-dns catatonit
    : >"$ROOT/etc/resolv.conf"
    mkdir "$ROOT/old" # also marks the root as complete
}

# serve KIND FOLDER: containers cannot be created in a chroot, so the root is pivoted.
serve() {
    local engine=(dockerd --data-root /mnt/data --cgroup-parent /other-engine --host unix:///mnt/sock)
    case $1 in
        containerd) engine+=(--feature containerd-snapshotter=true) ;;
        classic) engine+=(--feature containerd-snapshotter=false) ;;
        podman)
            engine=(podman --root /mnt/data --network-config-dir /mnt/networks --cgroup-manager cgroupfs --events-backend file)
            engine+=(system service --time 0 unix:///mnt/sock)
            ;;
    esac
    ip link set lo up
    mount --bind "$ROOT" "$ROOT"
    cd "$ROOT"
    mount --rbind /dev dev
    mount -t tmpfs shm dev/shm
    mount -t proc proc proc
    mount -t sysfs sys sys
    mount --rbind /sys/fs/cgroup sys/fs/cgroup
    mount -t tmpfs run run
    mount --bind "$2" mnt
    pivot_root . old
    cd /
    umount --lazy /old
    mount --make-rshared /
    exec env -i HOME=/root PATH=/usr/sbin:/usr/bin "${engine[@]}"
}

export -f unpack serve
if [ "$1" = prepare ]; then
    exec flock "$ROOT.lock" unshare --mount --pid --fork --propagation private bash -euo pipefail -c "[ -d \"\$ROOT/old\" ] || unpack"
fi
exec "${WITH_PARENT[@]}" unshare --net --mount --propagation private bash -euc 'serve "$@"' serve "$@"
