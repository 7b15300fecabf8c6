"""Locks and processes that a killed Pulumi leaves behind, told apart from those of a Pulumi that runs."""

import contextlib
import json
import os
import re
import signal
import socket
import subprocess
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from pathlib import Path

from topologies.errors import Busy, InvalidInput
from topologies.remedies import Remedy
from topologies.util.tcp_sockets import listening_ports, parse_sockets
from topologies.util.waiting import Deadline

PROC = Path("/proc")
PLUGIN_EXIT_SECONDS = 5.0
PLUGIN_PREFIXES = ("pulumi-language-", "pulumi-resource-")
DYNAMIC_PROVIDER = ["-m", "pulumi.dynamic"]
ENGINE_ADDRESS = re.compile(r"127\.0\.0\.1:(\d{1,5})")
NAMESPACES = ("ns/pid", "ns/net")


@dataclass(frozen=True)
class PulumiLock:
    """A lock file of Pulumi's local backend: the process that holds it."""

    pid: int
    hostname: str
    username: str
    timestamp: str

    def __str__(self) -> str:
        return f"{self.username}@{self.hostname}, process {self.pid}, since {self.timestamp}"


def parse_lock(path: Path, text: str) -> PulumiLock:
    """Read a lock file; raises InvalidInput when it is incomplete, for example because the disk was full."""
    try:
        data = json.loads(text)
        return PulumiLock(int(data["pid"]), str(data["hostname"]), str(data["username"]), str(data["timestamp"]))
    except ValueError, KeyError, TypeError:
        raise InvalidInput(f"the lock file {path} is damaged; if no Pulumi runs, delete it") from None


def locks_in(backend: Path, project: str, name: str) -> tuple[PulumiLock, ...]:
    """Pulumi's locks on one of its stacks in a local backend."""
    found = []
    for path in sorted((backend / ".pulumi" / "locks").glob(f"*/{project}/{name.rpartition('/')[2]}/*.json")):
        try:
            found.append(parse_lock(path, path.read_text()))
        except FileNotFoundError:  # released just now
            continue
    return tuple(found)


def require_dead(stack: str, pulumi_stack: str, locks: Iterable[PulumiLock]) -> None:
    """Raises Busy when one of the locks may be in use."""
    for lock in locks:
        if lock.hostname != socket.gethostname():
            raise Busy(
                f"a Pulumi on another machine changes stack {stack} ({lock}); wait until it has ended",
                Remedy.PULUMI(pulumi_stack, "cancel", when="if it was killed there"),
            )
        # The number may belong to another process by now.
        if process_name(lock.pid) == "pulumi":
            raise Busy(f"another Pulumi changes stack {stack} ({lock}); wait until it has ended, then try again")


def process_name(pid: int) -> str | None:
    """Name of a running process; None when there is none, or it has ended and its parent has not noticed."""
    if not PROC.joinpath("self").exists():
        answer = subprocess.run(["ps", "-o", "comm=", "-p", str(pid)], capture_output=True, text=True, check=False)
        return answer.stdout.strip().rsplit("/", 1)[-1] or None
    try:
        name, state, _parent = _status(pid)
    except OSError:
        return None
    return None if state == "Z" else name


def _status(pid: int) -> tuple[str, str, int]:
    """Name, state and parent of a process; raises OSError when it is gone or hidden."""
    name, _, rest = (PROC / str(pid) / "stat").read_text(errors="replace").partition("(")[2].rpartition(")")
    state, parent, *_ = rest.split()
    return name, state, int(parent)


@dataclass(frozen=True)
class PluginProcess:
    """A language host or provider process; `engine` is the address of the Pulumi that started it."""

    pid: int
    name: str
    engine: str


def parse_plugin(pid: int, command: list[str]) -> PluginProcess | None:
    """The plugin that has this command line; None when it belongs to another program."""
    if len(command) < 2 or not ENGINE_ADDRESS.fullmatch(command[-1]):
        return None
    for word in command[:2]:
        name = word.rsplit("/", 1)[-1]
        if name.startswith(PLUGIN_PREFIXES):
            return PluginProcess(pid, name, command[-1])
    if any(command[i : i + 2] == DYNAMIC_PROVIDER for i in range(len(command) - 1)):
        return PluginProcess(pid, "pulumi.dynamic", command[-1])
    return None


def _is_ours(process: Path, project: Path) -> bool:
    """Whether a process belongs to this user and this project, and means by a process id and by 127.0.0.1 what we mean."""
    return (
        process.stat().st_uid == os.getuid()
        and (process / "cwd").samefile(project)
        and all((process / name).readlink() == (PROC / "self" / name).readlink() for name in NAMESPACES)
    )


def _descends_from_pulumi(pid: int) -> bool:
    while pid:
        name, _state, pid = _status(pid)
        if name == "pulumi":
            return True
    return False


def answers(address: str) -> bool:
    """Whether something listens at the port of an engine's address.

    Asks the kernel's socket table, because a connection also fails when the listener is merely overloaded.
    """
    engine = ENGINE_ADDRESS.fullmatch(address)
    if engine is None:
        return False
    sockets = parse_sockets((PROC / "self/net/tcp").read_text())
    return int(engine[1]) in listening_ports(sockets)


def _orphans(project: Path) -> Iterator[PluginProcess]:
    """Plugins that are proven to be ours and to have lost their Pulumi. What cannot be read proves nothing."""
    if (PROC / "self").resolve().name != str(os.getpid()):
        return  # no /proc, or that of another PID namespace, whose numbers name other processes here
    for process in PROC.glob("[0-9]*"):
        try:
            command = (process / "cmdline").read_bytes().rstrip(b"\0").decode(errors="replace").split("\0")
            plugin = parse_plugin(int(process.name), command)
            if plugin and _is_ours(process, project) and not _descends_from_pulumi(plugin.pid) and not answers(plugin.engine):
                yield plugin
        except OSError:
            continue


def end_orphaned_plugins(project: Path) -> None:
    """End plugins whose Pulumi was killed: they never end by themselves, and could still finish their last request."""
    ended: dict[int, str] = {}
    for number in (signal.SIGTERM, signal.SIGKILL):
        orphans = list(_orphans(project))  # proven anew for each signal: a process id may be reused during the wait
        for plugin in orphans:
            with contextlib.suppress(ProcessLookupError):
                os.kill(plugin.pid, number)
            ended[plugin.pid] = plugin.name
        deadline = Deadline("plugins to end", PLUGIN_EXIT_SECONDS)
        while any(process_name(plugin.pid) for plugin in orphans) and deadline.pause("some still run"):
            pass
    if ended:
        names = ", ".join(ended.values())
        print(f"recover: ended {len(ended)} processes that a killed Pulumi left running ({names})", flush=True)
