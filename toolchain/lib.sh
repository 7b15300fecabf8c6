# Functions of the set-up steps: messages, progress, locks, interruption. Sourced, never run.
# Set-up must work with bash 3.2 and without GNU tools, as on macOS. There `set -e` ignores a failed subshell or pipeline.
# shellcheck shell=bash

REPO_ROOT="$(cd "$(dirname "${BASH_SOURCE[0]}")/.." >/dev/null && pwd)"
TOOLCHAIN_SOURCE="$REPO_ROOT/toolchain"
# shellcheck source=versions.env
. "$TOOLCHAIN_SOURCE/versions.env"
# shellcheck source=paths.sh
. "$TOOLCHAIN_SOURCE/paths.sh"

EXIT_BROKEN=30 EXIT_USAGE=64 EXIT_UNREACHABLE=69 EXIT_BUSY=75 EXIT_INTERRUPTED=130
# Sub-processes of a step read these.
export REPO_ROOT CACHE_ROOT STATE_ROOT EXIT_BROKEN EXIT_USAGE EXIT_UNREACHABLE EXIT_BUSY

private_folder "$STATE_ROOT" && private_folder "$CACHE_ROOT" || exit "$EXIT_UNREACHABLE"
# shellcheck disable=SC2034 # the steps use it
LOG_ROOT="$STATE_ROOT/log"
STEP_NAME="setup"

# say TEXT: one line about what a step found or did.
say() { printf '%-9s %s\n' "$STEP_NAME" "$*"; }

# die CODE TEXT: ends with a message for the user: what is wrong, why, and what to do.
die() {
    local code="$1"
    shift
    printf '%-9s error: %s\n' "$STEP_NAME" "$*" >&2
    exit "$code"
}

is_root() { [ "$(id -u)" -eq 0 ]; }

is_debian() { [ -r /etc/debian_version ] && command -v apt-get >/dev/null 2>&1; }

can_install_packages() { is_debian && is_root; }

# hash_of FILE...: one sha256 over names and contents, the same wherever the checkout lies.
hash_of() { (cd "$REPO_ROOT" && "${SHA256[@]}" "$@" | LC_ALL=C sort -k 2 | "${SHA256[@]}" | cut -c1-16); }

# within SECONDS COMMAND...: runs COMMAND, and kills it when it takes longer.
within() {
    local deadline=$((SECONDS + $1)) child
    shift
    "$@" &
    child=$!
    {
        while kill -0 "$child"; do
            [ "$SECONDS" -le "$deadline" ] || kill -KILL "$child"
            sleep 0.01
        done
        wait "$child"
    } 2>/dev/null
}

# Runs a command that ends when this shell does, also when the shell is killed (Linux).
WITH_PARENT=(env)
if setpriv --pdeathsig TERM true >/dev/null 2>&1; then WITH_PARENT=(setpriv --pdeathsig TERM); fi

# The process group of the command that run_shown is waiting for, so that an interruption reaches all of it.
CURRENT_GROUP=""

stop_current() {
    local group="$CURRENT_GROUP" tries
    [ -n "$group" ] || return 0
    CURRENT_GROUP=""
    kill -TERM -- "-$group" 2>/dev/null || return 0
    # A step has ten seconds to clean up in its EXIT trap, then it is killed.
    for ((tries = 0; tries < 100; tries++)); do
        kill -0 -- "-$group" 2>/dev/null || return 0
        sleep 0.1
    done
    kill -KILL -- "-$group" 2>/dev/null || true
}

on_interrupt() {
    trap '' INT TERM HUP
    printf '\n%-9s interrupted; run the same command again to continue\n' "$STEP_NAME" >&2
    stop_current
    exit "$EXIT_INTERRUPTED"
}

handle_interrupts() { trap on_interrupt INT TERM HUP; }

# run_shown PHASE LOG COMMAND...: runs COMMAND with its output in LOG, and shows PHASE with the elapsed time: every second on a
# terminal, else every 15 s. When PROGRESS names a function, its output for LOG is shown too.
# Returns the status of COMMAND; after a failure it shows the end of LOG.
run_shown() {
    local phase="$1" log="$2" started status=0 elapsed shown=0 every=15 detail=""
    shift 2
    mkdir -p "$(dirname "$log")"
    started=$SECONDS
    # A separate process group, so that stop_current reaches the command and all its children.
    set -m
    "${WITH_PARENT[@]}" "$@" >"$log" 2>&1 </dev/null &
    local child=$!
    set +m
    CURRENT_GROUP=$child
    [ -t 1 ] && every=1
    while kill -0 "$child" 2>/dev/null; do
        sleep 0.2
        elapsed=$((SECONDS - started))
        if [ "$elapsed" -ge 2 ] && { [ "$shown" -eq 0 ] || [ $((elapsed - shown)) -ge "$every" ]; }; then
            [ -z "${PROGRESS:-}" ] || detail=", $("$PROGRESS" "$log")"
            if [ -t 1 ]; then
                printf '\r\033[K%-9s %s ... %d s%s' "$STEP_NAME" "$phase" "$elapsed" "$detail"
            else
                say "$phase ... $elapsed s$detail"
            fi
            shown=$elapsed
        fi
    done
    wait "$child" || status=$?
    CURRENT_GROUP=""
    [ -t 1 ] && [ "$shown" -gt 0 ] && printf '\r\033[K'
    if [ "$status" -ne 0 ]; then
        printf '%-9s %s failed (status %d); the end of %s:\n' "$STEP_NAME" "$phase" "$status" "$log" >&2
        tail -n 20 "$log" | sed 's/^/    /' >&2
    fi
    return "$status"
}

# try_lock: locks file descriptor 9; status 1 when another process holds the lock. A bare Linux has no Python, and macOS no flock.
try_lock() {
    if command -v flock >/dev/null 2>&1; then
        flock -n 9
    else
        "${PYTHON:-python3}" -c 'import fcntl; fcntl.flock(9, fcntl.LOCK_EX | fcntl.LOCK_NB)' 2>/dev/null
    fi
}

# take_lock NAME: waits until no other process holds the lock NAME, and holds it until drop_lock or the end of this shell.
# Children that outlive this shell, such as the engine, must be started with file descriptor 9 closed.
take_lock() {
    local deadline=$((SECONDS + 3600))
    mkdir -p "$CACHE_ROOT"
    exec 9>"$CACHE_ROOT/$1.lock"
    try_lock && return
    [ $? -eq 1 ] || die "$EXIT_UNREACHABLE" "$CACHE_ROOT/$1.lock cannot be locked; put flock or python3 on PATH"
    say "waiting for another process that runs '$1' (lock $CACHE_ROOT/$1.lock)"
    until try_lock; do
        [ "$SECONDS" -lt "$deadline" ] || die "$EXIT_BUSY" "another process has been running '$1' for an hour; end it or try later"
        sleep 0.5
    done
}

drop_lock() { exec 9>&-; }

# free_megabytes DIR: free space on the file system of DIR, which need not exist yet.
free_megabytes() {
    local dir="$1"
    while [ ! -d "$dir" ]; do dir="$(dirname "$dir")"; done
    df -Pk "$dir" | awk 'NR == 2 {print int($4 / 1024)}'
}

# need_room DIR MEGABYTES WHAT: ends this step when there is too little free space for WHAT.
need_room() {
    local free
    free="$(free_megabytes "$1")"
    [ "$free" -ge "$2" ] || die "$EXIT_UNREACHABLE" "only $free MB are free for $1, but $3 needs about $2 MB;" \
        "free some space, or set REDIS_TOPOLOGIES_CACHE to a folder on a larger disk"
}
