"""Runs a backup job in a container in the stack's network, and passes its events on.

The container gets the code and the request on its standard input. No secret is therefore in `docker inspect`, and the job has
the same release as its caller. When the caller ends, even by kill -9, the input ends, and so does the job.
"""

import base64
import contextlib
import json
import signal
import subprocess
import threading
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass, field
from typing import Any, TypeVar

from topologies.backup.job.job_context import HALFWAY, HOME, LOCAL, WORKING
from topologies.backup.job.resource_limits import CPU_SHARES, MEMORY_MIB
from topologies.errors import ExitCode, ToolkitError, Unreachable
from topologies.hosts import owned_objects
from topologies.hosts.container_code import bootstrap, pack
from topologies.hosts.docker_cli import docker_command
from topologies.monitoring.operations import noted
from topologies.plan.nodes import CLIENT_IMAGE
from topologies.spec.fields.backup import BackupSettings
from topologies.spec.time_zones import zone_rules
from topologies.stack.inventory import Access, Inventory

T = TypeVar("T")

IMAGE = CLIENT_IMAGE
LABEL = "redis-topologies.backup"
"""Label of all containers and volumes of a stack's backups; its value is the name of the stack."""
JOB_OCTETS = (253, 254)
"""Last parts of the addresses of jobs. They are fixed, because Docker could choose the address of a node that is down."""
SILENCE_SECONDS = 120.0
"""Longest silence of a job, which otherwise shows every 10 s that it works: Docker may lose a container on a busy machine."""
DOCKER_FAILED = 125
TAKEN = ("address already in use", "already in use by container")

JOB = "topologies.backup.job.main"
BACKGROUND = ("create", "extract", "verify", "check", "prune")
"""Requests that leave the processors to the servers. Somebody waits for the others, above all for a restore."""
NOTED = {"create": "backup", "verify": "verification"}
"""Jobs that take long enough to be shown among the running operations, and their names there."""


def home_volume(stack: str) -> str:
    """The volume with the repository's password and the notes of jobs; it outlives the stack."""
    return f"redis-{stack}-backup"


def agent_container(stack: str) -> str:
    """The container of a stack's backup agent."""
    return f"redis-{stack}-backup-agent"


def archive_volume(stack: str) -> str:
    """The volume with append-only files that wait for the repository; it outlives the stack."""
    return f"redis-{stack}-archive"


def repository_volume(stack: str) -> str:
    """The repository of a stack that names none; it outlives the stack."""
    return f"redis-{stack}-repository"


def repository_mount(stack: str, settings: BackupSettings) -> str | None:
    """The volume or folder that is mounted as the repository; None for a remote one."""
    if settings.is_remote:
        return None
    return settings.repository if settings.repository.startswith("/") else repository_volume(stack)


def inside(inventory: Inventory) -> Inventory:
    """The inventory for a container in the stack's network, which reaches nodes at their own addresses."""
    nodes = tuple(
        node.model_copy(
            update={
                "host": node.address,
                "host_port": node.port,
                "published": (),
            }
        )
        for node in inventory.nodes
    )
    return inventory.model_copy(update={"nodes": nodes})


def _reachable(inventory: Inventory) -> Inventory:
    """The inventory for a job: nodes on other machines are reached at their published addresses."""
    return inventory if inventory.is_on_hosts else inside(inventory)


@dataclass(frozen=True)
class StackBackups:
    """The backups of one stack: where they are, and how jobs reach the nodes. `access` is None for a stack that is not up."""

    stack: str
    settings: BackupSettings
    access: Access | None = None
    volumes: Mapping[str, str] = field(default_factory=dict)
    """Further volumes, by their mount point."""
    capabilities: tuple[str, ...] = ()
    home: str | None = None
    """The volume with the password of the repository; default: the stack's own."""
    uses_repository: bool = True
    configured_owner: str = ""
    """The owner id of a stack that is not up, by its configuration; empty when only the key of its backups is known."""

    @property
    def owner(self) -> str:
        """The owner id, which tells this stack's backups from those of another machine's stack with the same name."""
        return self.access.inventory.owner if self.access else self.configured_owner

    def command(self, name: str, octet: int, do: str) -> list[str]:
        """The docker command that starts a job for the request `do` in a container called `name`."""
        mounts = [f"{self.home or home_volume(self.stack)}:{HOME}"]
        if self.uses_repository and (source := repository_mount(self.stack, self.settings)):
            mounts.append(f"{source}:{LOCAL}")
        mounts += [f"{volume}:{folder}" for folder, volume in self.volumes.items()]
        labels = {LABEL: self.stack, **owned_objects.labels("backup job", self.stack)}
        return [
            *docker_command(), "run", "--rm", "--interactive", "--init", "--name", name,
            *(word for label, value in labels.items() for word in ("--label", f"{label}={value}")),
            *self._network(octet), "--log-driver", "none", "--read-only", "--tmpfs", "/tmp",  # noqa: S108 - the container's own
            "--env", "HOME=/tmp", "--cap-drop", "ALL", *(word for name in self.capabilities for word in ("--cap-add", name)),
            "--security-opt", "no-new-privileges", "--user", "0:0", "--memory", f"{MEMORY_MIB}m", "--pids-limit", "512",
            *(("--cpu-shares", str(CPU_SHARES)) if do in BACKGROUND else ()), "--stop-timeout", "10",
            *(word for mount in mounts for word in ("--volume", mount)), IMAGE, "python3", "-c", bootstrap(JOB),
        ]  # fmt: skip

    def _network(self, octet: int) -> list[str]:
        if self.access is not None and self.access.inventory.is_on_hosts:
            return ["--network", "bridge"]  # jobs run on this environment's engine, which is not in the stack's network
        if self.access is None:
            return ["--network", "bridge" if self.settings.is_remote else "none"]
        network = self.access.inventory.network
        return ["--network", network.name, "--ip", network.address(octet)]

    def request(self, do: str, more: Mapping[str, Any]) -> dict[str, Any]:
        """The request as the job reads it."""
        request: dict[str, Any] = {
            "do": do,
            "stack": self.stack,
            "stack_owner": self.owner,
            "settings": self.settings.model_dump(mode="json"),
            "time_zone_rules": zone_rules(self.settings.time_zone),
            **more,
        }
        if self.access is not None:
            request |= {
                "inventory": _reachable(self.access.inventory).model_dump(mode="json"),
                "passwords": {"backup": self.access.credentials.password("backup")},
                "users": self.access.inventory.users.get("data", {}),
            }
        return request


class JobFailed(ToolkitError):
    """A job reported an error; message and exit code are the job's."""

    def __init__(self, message: str, code: int) -> None:
        super().__init__(message)
        self.exit_code = ExitCode(code)


def run_job(
    backups: StackBackups, do: str, report: Callable[[dict[str, Any]], None] = lambda _: None,
    confirm: Callable[[], None] = lambda: None, **more: Any,
) -> Any:  # fmt: skip
    """Run one job and return its result. Raises JobFailed, or Unreachable when the job could not start.

    `confirm` is called when the job has prepared everything; if it raises, the job changes nothing.
    """
    if do in NOTED and backups.access is not None:
        with noted(backups.access.inventory, NOTED[do]):
            return _run(backups, backups.request(do, more), report, confirm)
    return _run(backups, backups.request(do, more), report, confirm)


def _run(
    backups: StackBackups, request: dict[str, Any], report: Callable[[dict[str, Any]], None], confirm: Callable[[], None]
) -> Any:
    refusal = ""
    for number, octet in enumerate(JOB_OCTETS, start=1):
        process = _start(backups.command(f"redis-{backups.stack}-backup-job-{number}", octet, request["do"]))
        try:
            return _converse(process, request, report, confirm)
        except _NotStarted as error:
            refusal = str(error)
            if not any(word in refusal.lower() for word in TAKEN):
                break
        finally:
            _end(process)
    raise Unreachable(_explain(refusal))


class _NotStarted(Exception):
    """Docker did not start the container; the message is Docker's."""


def _start(command: list[str]) -> "subprocess.Popen[bytes]":
    try:
        return subprocess.Popen(
            command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE, start_new_session=True
        )
    except FileNotFoundError:
        raise Unreachable(f"{command[0]} is not on PATH; run `make setup`") from None


def _converse(
    process: "subprocess.Popen[bytes]", request: dict[str, Any], report: Callable[[dict[str, Any]], None],
    confirm: Callable[[], None],
) -> Any:  # fmt: skip
    assert process.stderr is not None  # noqa: S101 - opened as a pipe
    code = base64.b64encode(pack(JOB))
    _limited(process, lambda: _send(process, code + b"\n" + json.dumps(request).encode() + b"\n"))
    for event in _events(process):
        if event.get("event") == "result":
            return event["value"]
        if event.get("event") == "error":
            raise JobFailed(str(event["message"]), int(event["code"]))
        if event.get("event") == HALFWAY:
            confirm()
            _send(process, b"go on\n")
        else:
            report(event)
    output = process.stderr.read().decode(errors="replace").strip()
    if process.wait() == DOCKER_FAILED:
        raise _NotStarted(output)
    if process.returncode == -signal.SIGKILL:
        raise Unreachable(
            f"a backup job has not answered for {SILENCE_SECONDS:g} s and was given up; is this machine overloaded? Try again"
        )
    raise JobFailed(
        f"the job in its container ended with {process.returncode}: {output[-2000:] or 'it wrote nothing'}", ExitCode.BROKEN
    )


def _limited(process: "subprocess.Popen[bytes]", talk: Callable[[], T]) -> T:
    """What `talk` returns. When a job is silent for too long, it is killed, which ends every conversation with it."""
    end = threading.Timer(SILENCE_SECONDS, process.kill)
    end.daemon = True
    end.start()
    try:
        return talk()
    finally:
        end.cancel()


def _send(process: "subprocess.Popen[bytes]", line: bytes) -> None:
    assert process.stdin is not None  # noqa: S101 - opened as a pipe
    with contextlib.suppress(BrokenPipeError):  # it ended; its output says why
        process.stdin.write(line)
        process.stdin.flush()


def _events(process: "subprocess.Popen[bytes]") -> Iterator[dict[str, Any]]:
    assert process.stdout is not None  # noqa: S101 - opened as a pipe
    while line := _limited(process, process.stdout.readline):
        try:
            event = json.loads(line)
        except ValueError:
            continue
        if isinstance(event, dict) and event.get("event") != WORKING:
            yield event


def _end(process: "subprocess.Popen[bytes]") -> None:
    """Close the job's input, which ends it, and wait until its container is gone."""
    for pipe in (process.stdin, process.stdout, process.stderr):
        if pipe is not None and pipe is not process.stderr:
            try:
                pipe.close()
            except OSError:
                continue
    try:
        process.wait(20)
    except subprocess.TimeoutExpired:
        process.kill()
        process.wait()


def _explain(refusal: str) -> str:
    text = " ".join(refusal.split())
    if "no such image" in text.lower() or "unable to find image" in text.lower():
        return f"the image {IMAGE} is not on the Docker engine; build it: make images ENGINE=client"
    if any(word in text.lower() for word in TAKEN):
        return "two backup jobs of this stack are running already; try again when one has ended"
    return f"Docker could not start the job: {text[-1000:]}"
