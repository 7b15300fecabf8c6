# Where things outside the repository are. Sourced by environment.sh and lib.sh, with REPO_ROOT set.
# shellcheck shell=bash disable=SC2034 # they use the variables

# Services and containers may have no HOME: then it is the user's home folder.
if [ -z "${HOME:-}" ]; then
    unset HOME
    HOME=~
    export HOME
fi
# Programs for administrators are not on every user's PATH.
PATH="$PATH:/usr/sbin:/sbin"

# Pulumi itself takes the user's home folder from the system's list of users, whatever HOME says.
export PULUMI_HOME="${PULUMI_HOME:-$HOME/.pulumi}"

SHA256=(sha256sum)
command -v sha256sum >/dev/null 2>&1 || SHA256=(shasum -a 256)

CACHE_ROOT="${REDIS_TOPOLOGIES_CACHE:-${XDG_CACHE_HOME:-$HOME/.cache}/redis-topologies}"
STATE_ROOT="${XDG_STATE_HOME:-$HOME/.local/state}/redis-topologies"
# Pulumi, its language host and its Docker provider, when this machine has none in the right version: one folder per content of
# the folders that say how they are built.
TOOLCHAIN_ID="$(cd "$REPO_ROOT/toolchain" && LC_ALL=C find versions.env pulumi pulumi-language-python pulumi-resource-docker \
    -type f -exec "${SHA256[@]}" {} + | LC_ALL=C sort | "${SHA256[@]}" | cut -c1-16)"
TOOLCHAIN_ROOT="$CACHE_ROOT/toolchain-$TOOLCHAIN_ID"
TOOLCHAIN_BIN="$TOOLCHAIN_ROOT/bin"

# private_folder DIR: creates DIR for this user alone; status 1 and a message when it cannot be written.
private_folder() {
    if (umask 077 && mkdir -p "$1") 2>/dev/null && [ -w "$1" ]; then return; fi
    echo "error: $(id -un 2>/dev/null || id -u) cannot write to $1; set HOME to a folder where you can, and try again" >&2
    return 1
}
