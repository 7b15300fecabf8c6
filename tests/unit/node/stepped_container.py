"""Runs the real scripts of a node one step at a time, without Docker and on a clock that the test moves.

A step is a request, a sleep, or a command that changes a file. The process that takes one writes it to a file and stops itself.
The test puts the reply into that file and continues the process, so nothing depends on the speed of the machine.
"""

import contextlib
import functools
import os
import shlex
import signal
import subprocess
import time
from dataclasses import dataclass
from pathlib import Path
from typing import NamedTuple

from topologies.docker.containers.container_description import TEMPORARY

HANG_SECONDS = 120
STEP = r"""
step() {
    local own_pid actor="${task:-supervisor}"
    [ "${job:-}" != serve_switchover ] || actor=$job # the watcher's other jobs are paced with it
    read -r own_pid _ < /proc/self/stat
    printf '%s\n' "$actor" "$@" > "$ROOT/steps/$own_pid"
    command kill -STOP "$own_pid"
    . "$ROOT/steps/$own_pid"
}
"""
HOOKS = r"""
now_ms() { local now; read -r now < "$ROOT/clock"; echo "$now"; }
date() { if [ "$*" = +%s ]; then echo $((1700000000 + $(now_ms) / 1000)); else command date "$@"; fi; }
sleep() { step sleep "$1"; }
sync() { :; }
kill() { if [ "$1" = -CONT ]; then command kill -0 "$2"; else command kill "$@"; fi; }
write_step() {
    [ -e "$ROOT/interruptible" ] || { command "$@"; return; }
    local outcome=0
    step write "$@"
    command "$@" || outcome=$?
    step written "$@"
    return "$outcome"
}
mv() { write_step mv "$@"; }
rm() { write_step rm "$@"; }
ln() { write_step ln "$@"; }
mkdir() { write_step mkdir "$@"; }
send() {
    local address="$2" line
    shift 3
    [ $# -eq 0 ] || [ "$1" = --pipe ] || { [ "$1" != -e ] || shift 5; step request "$address" "$@"; return; }
    if [ $# -eq 0 ]; then set -- batch; else read -r line && step connect "$address" "$line" && set -- commit; fi
    set -- "$1" "$address"
    while read -r line; do set -- "$@" "$line"; done
    [ $# -eq 2 ] || step "$@"
}
"""
SERVER = r"""
[ "$1" != --version ] || { echo 'Redis server v=8.8.0 bits=64'; exit; }
step serve "$1"
trap 'exit 0' TERM
sleep 3600 &
wait
"""


class Process(NamedTuple):
    state: str
    context_switches: str


@dataclass
class Step:
    pid: int
    task: str
    kind: str
    words: list[str]
    due_ms: int = 0

    def __str__(self):
        return " ".join((self.kind, *self.words))


class SteppedContainer:
    """`root` stands for the file system of the container. `files` are those of its configuration volume."""

    def __init__(self, root: Path, node: str, files: dict[str, str], path: str):
        self.root, self.data = root, root / "data"
        self.steps: dict[int, Step] = {}
        self._node, self._supervisor, self._is_member = node, None, {}
        self._environment = {"ROOT": str(root), "PATH": f"{root}/bin:{path}"}
        files = {f"config/{name}": text.replace(f"{TEMPORARY}/", f"{root}{TEMPORARY}/") for name, text in files.items()}
        files["config/scripts/common.sh"] = files["config/scripts/common.sh"].replace("DATA=/data", "DATA=$ROOT/data")
        files["config/scripts/health.sh"] = files["config/scripts/health.sh"].replace("/proc/1/fd/1", "$ROOT/log")
        files["config/scripts/common.sh"] += STEP + HOOKS
        files["config/scripts/events.sh"] += "announce_handover() { :; }\n"  # it runs in the background, and changes nothing
        files |= {"bin/redis-cli": "", "bin/redis-server": f"#!/usr/bin/env sh\n{STEP}{SERVER}"}
        for name, text in files.items():
            (root / name).parent.mkdir(parents=True, exist_ok=True)
            (root / name).write_text(text)
            (root / name).chmod(0o755)
        for folder in ("data", "steps"):
            (root / folder).mkdir()

    @property
    def is_running(self) -> bool:
        return self._supervisor is not None

    @property
    def log(self) -> str:
        return (self.root / "log").read_text()

    def set_clock(self, now_ms: int) -> None:
        (self.root / "clock.new").write_text(f"{now_ms}\n")
        (self.root / "clock.new").rename(self.root / "clock")

    def start(self) -> None:
        with contextlib.suppress(FileNotFoundError):
            (self.root / "tmp").rename(self.root / f"tmp-{time.monotonic_ns()}")
        (self.root / "tmp").mkdir()
        self._supervisor = self._launch("start.sh", group=0)

    def check_health(self) -> subprocess.Popen:
        return self._launch("health.sh", group=self._supervisor.pid)

    def _launch(self, script: str, group: int) -> subprocess.Popen:
        command = ["sh", self.root / "config/scripts" / script, self.root / "config" / self._node]
        with (self.root / "log").open("a") as log:
            return subprocess.Popen(
                command, env=self._environment, stdin=subprocess.DEVNULL, stdout=log, stderr=log, process_group=group
            )

    def stop(self) -> None:
        self._supervisor.terminate()

    def kill(self) -> None:
        if self._supervisor is not None:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(self._supervisor.pid, signal.SIGKILL)
            self._supervisor.wait()
        self._supervisor, self._is_member = None, {}
        self.steps.clear()

    def reply(self, step: Step, text: str = "") -> None:
        del self.steps[step.pid]
        (self.root / "steps" / str(step.pid)).write_text(f"printf %s {shlex.quote(text)}")
        os.kill(step.pid, signal.SIGCONT)

    def run_until_blocked(self) -> set[int]:
        """Wait until every process waits, and collect their `steps`. Returns the processes; none if the container has ended."""
        began, earlier = time.monotonic(), None
        # One process can wake another while they are looked at, so two looks must agree.
        while (states := self._states()) is None or states != earlier:
            waited = time.monotonic() - began
            assert waited < HANG_SECONDS, f"the scripts never wait:\n{self.log}"
            if (earlier := states) is None:
                time.sleep(0.001 + waited / 4)
        if self._supervisor.poll() is not None:
            self.kill()
            return set()
        self.steps = {pid: self.steps.get(pid) or self._read_step(pid) for pid, its in states.items() if its.state == "T"}
        return {pid for pid, its in states.items() if its.state != "Z"}

    def _read_step(self, pid: int) -> Step:
        task, kind, *words = (self.root / "steps" / str(pid)).read_text().replace(str(self.root), "").splitlines()
        return Step(pid, task, kind, words)

    def _states(self) -> dict[int, Process] | None:
        """None while a process runs."""
        known, states = self._is_member, {}
        names = os.listdir("/proc")  # noqa: PTH208 - a Path for each process of the machine is too slow
        self._is_member = {name: known[name] if name in known else self._belongs(name) for name in names}
        for name in (name for name, is_member in self._is_member.items() if is_member):
            try:
                status = Path(f"/proc/{name}/status").read_text()
                state = status[status.index("State:") + 7]
                if state not in "STZ" or (state == "S" and _was_preempted(name)):
                    return None
            except OSError:
                return None  # it has just ended
            states[int(name)] = Process(state, status[status.index("voluntary_ctxt_switches") :])
        return states

    def _belongs(self, name: str) -> bool:
        with contextlib.suppress(ProcessLookupError):
            return name.isdecimal() and os.getpgid(int(name)) == self._supervisor.pid
        return False


def _was_preempted(pid: str) -> bool:
    """A process calls itself asleep before it looks whether it must sleep. Only one that really does has a wait channel."""
    return Path(f"/proc/{pid}/wchan").read_text() == "0" and _shows_wait_channels()


@functools.cache
def _shows_wait_channels() -> bool:
    with subprocess.Popen(["sleep", "1"]) as sleeper:
        while sleeper.poll() is None:
            if Path(f"/proc/{sleeper.pid}/wchan").read_text() != "0":
                sleeper.kill()
                return True
            time.sleep(0.01)
    return False
