#!/bin/sh
# Runs as root in the container that becomes an image (image_build.py). /build has what the toolkit has prepared.
# There is no network: it prints the packages that it needs, ends with 75, and is run again when they are in /build.
# usage: image_build.sh ENGINE VERSION UID PACKAGE...     ENGINE and VERSION are empty for an image without a server
set -eu
engine=$1 version=$2 uid=$3
shift 3
export DEBIAN_FRONTEND=noninteractive LC_ALL=C.UTF-8 PATH=/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin APT_CONFIG=/build/apt.conf

printf '#!/bin/sh\nexit 101\n' > /usr/sbin/policy-rc.d # no package starts its service
chmod +x /usr/sbin/policy-rc.d

if [ -d /bootstrap ]; then # the packages of debian_root.py, in the order of debootstrap's second stage
    mkdir -p /var/lib/dpkg && : > /var/lib/dpkg/status
    ln -sf mawk /usr/bin/awk
    for package in base-passwd base-files dpkg libc6 perl-base mawk debconf; do
        [ "$package" != mawk ] || rm /usr/bin/awk
        [ ! -e "/bootstrap/$package.deb" ] || dpkg --force-depends --force-unsafe-io --install "/bootstrap/$package.deb"
    done
    dpkg --force-depends --force-unsafe-io --skip-same-version --unpack /bootstrap/*.deb
    dpkg --force-depends --configure --pending
fi

# once STEP COMMAND...: skips the command if an earlier run has completed it.
once() {
    marker=/build/$1.done
    shift
    [ ! -e "$marker" ] || return 0
    "$@"
    : > "$marker"
}

# apt_get STEP ARGUMENT...: the first time, only asks for the packages that apt-get will need.
apt_get() {
    step=$1
    shift
    if [ ! -e "/build/$step.uris" ]; then
        apt-get -qq --print-uris "$@" > "/build/$step.uris"
        if grep "^'copy:" "/build/$step.uris"; then exit 75; fi
    fi
    once "$step" apt-get -qy "$@"
}

if [ $# -gt 0 ]; then
    once update apt-get -q --error-on=any update
    apt_get upgrade upgrade
    if [ -n "$engine" ]; then
        apt_get passwd install passwd
        once group groupadd --system --gid "$uid" "$engine"
        once user useradd --system --uid "$uid" --gid "$uid" --home-dir /data --shell /usr/sbin/nologin "$engine"
    fi
    apt_get packages install "$@"
    apt-get -q clean
fi

if [ -d /build/libraries ]; then
    site=$(python3 -c 'import site; print(site.getsitepackages()[0])')
    mkdir -p "$site" && cp -R /build/libraries/. "$site"
    python3 -m compileall -q "$site"
    python3 -c 'import redis, hiredis, pydantic, cronsim'
fi

if [ -d /build/conda ]; then
    mkdir -p /opt/conda/bin /opt/conda/lib
    cp -P "/build/conda/bin/$engine"-* /opt/conda/bin
    cp -P /build/conda/lib/*.so* /opt/conda/lib
    ln -s "/opt/conda/bin/$engine"-* /usr/local/bin
    cp -R /build/conda/conda-meta /opt/conda # which packages these are, and their licenses
fi

if [ -n "$engine" ]; then
    found=$("$engine-server" --version)
    case $found in *" v=$version."*) ;; *) echo "the packages have another version than $version: $found" && exit 1 ;; esac
    install -d -m 0755 /config
    rm -rf "/etc/${engine:?}"
fi

rm -rf /build /bootstrap /usr/sbin/policy-rc.d /var/lib/apt/lists/* /var/cache/apt/*.bin /var/cache/debconf/*-old /var/lib/dpkg/*-old \
    /var/log/* /usr/share/man/* /usr/share/info/* /usr/share/locale/*
find /usr/share/doc -type f ! -name copyright -delete
