#!/usr/bin/env bash
# Makes sure that a Docker engine answers: that of DOCKER_HOST or the docker context, else the local one, which it can start.
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/../lib.sh"
STEP_NAME=engine

LOCAL_SOCKET=unix:///var/run/docker.sock
START_TIMEOUT_SECONDS=60
ENGINE_LOG="$LOG_ROOT/dockerd.log"

# context_endpoint: the engine's address in the docker command's current context; nothing for the default one. The command itself is
# called only for another context, because it waits for the engine.
context_endpoint() {
    local context="${DOCKER_CONTEXT:-}"
    if [ -z "$context" ]; then
        context="$(sed -n 's/.*"currentContext" *: *"\([^"]*\)".*/\1/p' "${DOCKER_CONFIG:-$HOME/.docker}/config.json" 2>/dev/null)" || true
    fi
    case "$context" in
    "" | default) ;;
    *) docker context inspect --format '{{.Endpoints.docker.Host}}' "$context" 2>/dev/null || true ;;
    esac
}

endpoint() {
    local found="${DOCKER_HOST:-}"
    [ -n "$found" ] || found="$(context_endpoint)"
    printf '%s' "${found:-$LOCAL_SOCKET}"
}

# probe: prints the engine's version, or the client's error message with status 1.
probe() { within 10 docker version --format '{{.Server.Version}}' 2>&1; }

report() {
    local version="$1" how="$2" running
    running="$(docker ps --quiet | wc -l)"
    say "Docker $version at $(endpoint)$how, $((running)) containers running"
}

# processes NAME: ids of running processes called NAME, without zombies.
processes() {
    local pid
    for pid in $(pgrep -x "$1" || true); do
        case "$(sed 's/^.*) //' "/proc/$pid/stat" 2>/dev/null)" in "" | Z*) ;; *) printf '%s\n' "$pid" ;; esac
    done
}

# The process of the local engine. Other engines may run on this machine, with their own sockets and folders.
engine_process() { processes dockerd | grep -xF -- "$(cat /var/run/docker.pid 2>/dev/null)" || true; }

# remove_stale FILE NAME: removes a pid file unless its process runs and is called NAME.
remove_stale() {
    if [ -e "$1" ] && ! processes "$2" | grep -xF -- "$(cat "$1")" >/dev/null; then rm -f "$1"; fi
}

# A killed engine leaves pid files and sockets behind. Their process ids may belong to other programs by now.
remove_leftovers() {
    remove_stale /var/run/docker.pid dockerd
    remove_stale /var/run/docker/containerd/containerd.pid containerd
    rm -f /var/run/docker.sock /var/run/docker/metrics.sock
    if [ -z "$(processes containerd)" ]; then
        rm -f /var/run/docker/containerd/containerd.sock /var/run/docker/containerd/containerd.sock.ttrpc \
            /var/run/docker/containerd/containerd-debug.sock
    fi
}

rotate_log() {
    mkdir -p "$LOG_ROOT"
    if [ -f "$ENGINE_LOG" ] && [ "$(wc -c <"$ENGINE_LOG")" -gt 10000000 ]; then mv -f "$ENGINE_LOG" "$ENGINE_LOG.old"; fi
}

start_local() {
    # A dockerd that exists is starting or hangs; a second one would not help.
    if [ -n "$(engine_process)" ]; then return; fi
    if [ -d /run/systemd/system ] && systemctl cat docker.service >/dev/null 2>&1; then
        systemctl start docker.service || true
        return
    fi
    remove_leftovers
    rotate_log
    # In a new session, without our lock and terminal, so that the engine outlives this shell.
    setsid --fork dockerd >>"$ENGINE_LOG" 2>&1 </dev/null 9>&-
}

# await_engine: waits until the engine answers, at most START_TIMEOUT_SECONDS, and not when its process has ended.
await_engine() {
    local deadline=$((SECONDS + START_TIMEOUT_SECONDS)) started=$SECONDS shown=$SECONDS answer="" seen=0
    while [ "$SECONDS" -lt "$deadline" ]; do
        if answer="$(probe)"; then
            printf '%s' "$answer"
            return 0
        fi
        if [ -n "$(engine_process)" ]; then
            seen=1
        elif [ "$seen" -eq 1 ] || [ $((SECONDS - started)) -gt 5 ]; then
            break
        fi
        if [ $((SECONDS - shown)) -ge 5 ]; then
            shown=$SECONDS
            say "waiting for the engine to answer ... $((SECONDS - started)) s" >&2
        fi
        sleep 0.2
    done
    printf '%s' "$answer"
    return 1
}

main() {
    local answer where origin="the docker context"
    command -v docker >/dev/null 2>&1 || die "$EXIT_UNREACHABLE" "there is no 'docker' command;" \
        "install the Docker client and engine (Debian: apt-get install docker.io) and run make setup again"
    where="$(endpoint)"
    if answer="$(probe)"; then
        report "$answer" ""
        return
    fi
    case "$answer" in
    *[Pp]ermission\ denied* | *permission\ to\ access*)
        die "$EXIT_UNREACHABLE" "the Docker engine at $where may not be used by $(id -un);" \
            "add the user to the group that owns the socket (usermod -aG docker $(id -un), then log in again) or run as root"
        ;;
    *unable\ to\ resolve\ docker\ endpoint*)
        die "$EXIT_UNREACHABLE" "the Docker client cannot use its settings (${answer##*endpoint: });" \
            "correct DOCKER_CERT_PATH, or unset it and DOCKER_TLS_VERIFY"
        ;;
    esac
    if [ "$where" != "$LOCAL_SOCKET" ] && [ "$where" != unix:///run/docker.sock ]; then
        [ -z "${DOCKER_HOST:-}" ] || origin=DOCKER_HOST
        die "$EXIT_UNREACHABLE" "the Docker engine at $where (named by $origin) does not answer: ${answer##*$'\n'};" \
            "start it, or name another one (unset DOCKER_HOST, docker context use default)"
    fi
    is_root || die "$EXIT_UNREACHABLE" "the Docker engine at $where is not running and only root can start it;" \
        "start it (systemctl start docker, or Docker Desktop) and run make setup again"
    command -v dockerd >/dev/null 2>&1 || die "$EXIT_UNREACHABLE" "the Docker engine at $where is not running and dockerd is not" \
        "installed; install an engine (Debian: apt-get install docker.io) or set DOCKER_HOST to a running one"
    take_lock engine
    if answer="$(probe)"; then
        report "$answer" ""
        return
    fi
    if [ -n "$(engine_process)" ]; then say "process $(engine_process) does not answer yet"; fi
    start_local
    if ! answer="$(await_engine)"; then
        if [ -n "$(engine_process)" ]; then
            die "$EXIT_UNREACHABLE" "the Docker engine (process $(engine_process)) runs but did not answer for" \
                "$START_TIMEOUT_SECONDS s; end it (kill -9) and run make setup again, which starts it"
        fi
        [ -f "$ENGINE_LOG" ] && tail -n 15 "$ENGINE_LOG" | cut -c1-200 | sed 's/^/    /' >&2
        die "$EXIT_UNREACHABLE" "the Docker engine was started but ended at once or does not answer:" \
            "${answer##*$'\n'}; see $ENGINE_LOG"
    fi
    drop_lock
    report "$answer" " (started, log $ENGINE_LOG)"
}

handle_interrupts
main
