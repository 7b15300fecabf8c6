#!/usr/bin/env bash
# Runs Docker or Podman from Debian forky beside this machine's engine, in the foreground. Needs root.
# usage: other_engine.sh prepare                                unpacks the packages into the cache, once
#        other_engine.sh classic|containerd|podman FOLDER       serves FOLDER/sock, in new network and mount namespaces
#        other_engine.sh within FOLDER RUN COMMAND...           runs a program of that Debian, which sees FOLDER, and RUN as /run
set -euo pipefail
# shellcheck source=../../toolchain/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../../toolchain/lib.sh"
export ROOT="$CACHE_ROOT/other-engine"
export PACKAGES="docker.io docker-cli iptables nftables iproute2 podman netavark aardvark-dns catatonit openssh-server"

unpack() {
    local mirror
    # shellcheck disable=SC2016 # apt's own placeholder
    mirror="${DEBIAN_MIRROR:-$(apt-get indextargets --format '$(SITE)' 'Label: Debian' | sed -n 1p)}"
    command -v debootstrap >/dev/null || apt-get -qy install debootstrap
    rm -rf --one-file-system "$ROOT"
    debootstrap --variant=minbase forky "$ROOT" "$mirror" sid
    cp -L /etc/hosts "$ROOT/etc/"
    apt-config dump | { grep -E '^Acquire::(Check-|https?|Retries|ForceIPv)' || true; } >"$ROOT/etc/apt/apt.conf.d/99machine"
    printf '#!/bin/sh\nexit 101\n' | install /dev/stdin "$ROOT/usr/sbin/policy-rc.d" # no services start
    mkdir "$ROOT/old" # also marks the base system as complete
}

install_packages() {
    cp -L /etc/resolv.conf "$ROOT/etc/"
    mount -t proc proc "$ROOT/proc"
    chroot "$ROOT" apt-get -q update
    # shellcheck disable=SC2086 # one argument for each package
    DEBIAN_FRONTEND=noninteractive chroot "$ROOT" apt-get -qy install --no-install-recommends $PACKAGES
    chroot "$ROOT" sh -c 'id deploy || useradd --create-home --shell /bin/bash --password "*" deploy'
    : >"$ROOT/etc/resolv.conf"
    echo "$PACKAGES" >"$ROOT/packages"
}

prepare() {
    [ -d "$ROOT/old" ] || unpack
    grep -qsxF "$PACKAGES" "$ROOT/packages" || install_packages
}

# serve KIND FOLDER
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
    mount_root
    mount --bind "$2" mnt
    enter_root "${engine[@]}"
}

within() {
    mount_root
    mount --bind "$2" run
    mount -t tmpfs tmp tmp
    mkdir -p ".$1"
    mount --bind "$1" ".$1"
    enter_root "${@:3}"
}

mount_root() {
    mount --bind "$ROOT" "$ROOT"
    cd "$ROOT"
    mount --rbind /dev dev
    mount -t tmpfs shm dev/shm
    mount -t proc proc proc
    mount -t sysfs sys sys
    mount --rbind /sys/fs/cgroup sys/fs/cgroup
    mount -t tmpfs run run
}

# Containers cannot be created in a chroot, so the root is pivoted.
enter_root() {
    pivot_root . old
    cd /
    umount --lazy /old
    mount --make-rshared /
    exec env -i HOME=/root PATH=/usr/sbin:/usr/bin "$@"
}

export -f unpack install_packages prepare serve within mount_root enter_root
if [ "$1" = prepare ]; then
    exec flock "$ROOT.lock" unshare --mount --pid --fork --propagation private bash -euo pipefail -c prepare
elif [ "$1" = within ]; then
    exec unshare --mount --propagation private bash -euc '"$@"' within "$@"
fi
exec "${WITH_PARENT[@]}" unshare --net --mount --propagation private bash -euc 'serve "$@"' serve "$@"
