"""Runs a backup job in a container in the stack's network, and passes its messages on.

The container gets the code and the request on its standard input. No secret is therefore in `docker inspect`, and the job has
the same release as its caller. When the caller ends, even by kill -9, the input ends, and so does the job.
"""

import base64
import contextlib
import logging
import signal
import subprocess
import threading
from collections.abc import Callable, Iterator
from functools import partial
from typing import Any

from pydantic import TypeAdapter

from topologies import remedies
from topologies.backup.docker_objects import (
    FOREIGN_FILE_CAPABILITIES,
    HOME,
    LABEL,
    LOCAL,
    home_volume,
    repository_mount,
    repository_volume,
)
from topologies.backup.job.priority import LOW_SHARES, raised_when_starving
from topologies.backup.job.protocol import (
    CHUNK,
    GO_ON,
    Chunk,
    Copied,
    Done,
    Failed,
    Line,
    Message,
    Prepared,
    Request,
    Swapped,
    Transfer,
    Watch,
    decode,
    encode,
)
from topologies.backup.job.resource_limits import MEMORY_MIB
from topologies.backup.lasting_volumes import create_volumes, keep_volumes
from topologies.backup.repository.manifest import Manifest
from topologies.backup.stack_backups import StackBackups
from topologies.docker.containers import owned_objects
from topologies.docker.containers.container import (
    DEFAULT_NETWORK,
    NO_NETWORK,
    ROOT,
    TEMPORARY,
    ContainerDescription,
    Mount,
    run_command,
)
from topologies.docker.containers.container_code import bootstrap, pack
from topologies.docker.engine.docker_client import docker_client
from topologies.docker.images.provide import provide_image
from topologies.docker.volumes.host_folders import require_shared_folder
from topologies.errors import ExitCode, ToolkitError, Unreachable
from topologies.monitoring.operations import mark_operation
from topologies.plan.nodes import CLIENT_IMAGE
from topologies.remedies import Advice
from topologies.spec.host_names import LOCAL_HOST
from topologies.stack.ownership import THROWAWAY_OWNER
from topologies.util.byte_sizes import format_bytes
from topologies.util.progress import Report

log = logging.getLogger(__name__)

JOB = "topologies.backup.job.main"
WITHOUT_COLLECTION = "import gc;gc.disable();"
"""Collecting garbage would take a sixth of the job's imports. Its `main` turns that on again."""
JOB_OCTETS = (253, 254)
"""Last octets of the jobs' addresses. They are fixed, because Docker could assign the address of a node that is down."""
SILENCE_SECONDS = 120.0
"""Timeout for a job's next message; heartbeats come every 10 s. Docker may lose a container on a busy machine."""
DOCKER_FAILED = 125
TAKEN = ("address already in use", "already in use by", "is already allocated")
"""Docker's and Podman's errors for a name or address that another job uses."""


class JobFailed(ToolkitError):
    """A job reported an error; message and exit code are the job's."""

    def __init__(self, message: str | remedies.Message, code: int) -> None:
        super().__init__(message)
        self.exit_code = ExitCode(code)


class JobContainer:
    """The container of a job. It stays between two requests until it is closed, which saves starting a second one."""

    def __init__(self) -> None:
        self._process: subprocess.Popen[bytes] | None = None
        self._started_for: object = None
        self._while_running = contextlib.ExitStack()

    def ask(self, backups: StackBackups, request: Request[Any], handle: Callable[[Message], None]) -> Done:
        """Send a request to the waiting job if that has the right mounts and setup; else start another."""
        needs = (backups.setup(), job_description(backups, request, 0).mounts)
        is_waiting = self._process is not None and self._process.poll() is None
        if not is_waiting or needs != self._started_for or request.reads_nodes:  # it may lack the stack's network
            self.close()
        self._started_for = needs
        with contextlib.ExitStack() as ending:
            ending.callback(self.close)
            answer = _converse(self._process, encode(request), handle) if self._process else self._run(backups, request, handle)
            if not request.is_last:
                ending.pop_all()
            return answer

    def close(self) -> None:
        self._while_running.close()
        process, self._process = self._process, None
        if process:
            _end(process)

    def _run(self, backups: StackBackups, request: Request[Any], handle: Callable[[Message], None]) -> Done:
        with contextlib.closing(docker_client(LOCAL_HOST)) as client:
            provide_image(client, CLIENT_IMAGE)
        if request.reads_nodes and backups.settings.is_folder:  # what is in the wrong place can still be restored
            require_shared_folder(backups.settings.repository, "backup.repository", CLIENT_IMAGE)
        mounted = {mount.source for mount in job_description(backups, request, 0).mounts}
        lasting = (home_volume(backups.stack), repository_volume(backups.stack))
        create_volumes(backups.stack, *(name for name in lasting if name in mounted))
        if request.reads_nodes and backups.access and backups.owner != THROWAWAY_OWNER:
            keep_volumes(backups.stack, backups.settings, lambda text: handle(Line(text)))
        refusal = ""
        for number in range(len(JOB_OCTETS)):
            container = job_description(backups, request, number)
            process = self._process = start_process(run_command(container))
            code = base64.b64encode(pack(JOB))  # packed while Docker starts the container
            lines = b"\n".join((code, backups.setup().model_dump_json().encode(), encode(request)))
            if container.cpu_shares:
                self._while_running.enter_context(raised_when_starving(str(container.name)))
            try:
                return _converse(process, lines, handle)
            except _NotStarted as error:
                self.close()
                refusal = str(error)
                if not any(word in refusal.lower() for word in TAKEN):
                    break
        raise Unreachable(_explain(refusal))


def run_job[T](
    backups: StackBackups,
    request: Request[T],
    report: Report = lambda _: None,
    *,
    watch: Watch | None = None,
    on_copied: Callable[[Manifest], None] = lambda _: None,
    on_prepared: Callable[[], None] = lambda: None,
    on_swapped: Callable[[], None] = lambda: None,
    on_chunk: Callable[[Chunk], None] = lambda _: None,
    container: JobContainer | None = None,
) -> T:
    """Run one job and return its result. Raises JobFailed, or Unreachable when the job could not start.

    Without `watch`, transfers are reported as lines. If `on_prepared` raises, the job changes nothing. Requests that
    share a job name the same `container`, which their caller closes.
    """

    def handle(message: Message) -> None:
        match message:
            case Line(text):
                report(text)
            case Transfer() if watch:
                watch(message)
            case Transfer(name, done, total):
                report(f"{name}: {format_bytes(done)} of about {format_bytes(total)}")
            case Copied(manifest):
                on_copied(manifest)
            case Prepared():
                on_prepared()
            case Swapped():
                on_swapped()
            case Chunk():
                on_chunk(message)

    access = backups.access
    with contextlib.ExitStack() as held:
        if access and request.operation:
            held.enter_context(mark_operation(access.inventory, request.operation))
        job = container or held.enter_context(contextlib.closing(JobContainer()))
        answer = job.ask(backups, request, handle)
    result: T = TypeAdapter(request.result_type()).validate_python(answer.result)
    return result


def job_description(backups: StackBackups, request: Request[Any], number: int) -> ContainerDescription:
    """The container of a job. Jobs that run at the same time differ in `number`, an index into JOB_OCTETS."""
    stack, access = backups.stack, backups.access
    volumes = {str(HOME): backups.home or home_volume(stack), **backups.volumes}
    if backups.uses_repository and (source := repository_mount(stack, backups.settings)):
        volumes[LOCAL] = source
    needs_network = request.reads_nodes or backups.settings.is_remote  # joining and leaving one takes time
    network, address = DEFAULT_NETWORK if needs_network else NO_NETWORK, None
    if needs_network and access and not access.inventory.is_on_hosts:  # otherwise this engine is not in the stack's network
        network, address = access.inventory.network.name, access.inventory.network.address(JOB_OCTETS[number])
    return ContainerDescription(
        image=CLIENT_IMAGE,
        command=["python3", "-c", WITHOUT_COLLECTION + bootstrap(JOB)],
        labels={LABEL: stack, **owned_objects.labels("backup job", stack)},
        name=f"redis-{stack}-backup-job-{number + 1}",
        environment={"HOME": TEMPORARY},
        user=ROOT,
        capabilities=FOREIGN_FILE_CAPABILITIES if backups.volumes or backups.settings.is_folder else (),
        mounts=[Mount(volume, folder, writable=True) for folder, volume in volumes.items()],
        network=network,
        address=address,
        memory_mib=MEMORY_MIB,
        tmp_mib=MEMORY_MIB,  # restic assembles its packs there
        cpu_shares=LOW_SHARES if request.is_background else None,
        stop_seconds=10,
    )


class _NotStarted(Unreachable):
    """Docker did not start the container; the message is Docker's."""


def start_process(command: list[str]) -> "subprocess.Popen[bytes]":
    return subprocess.Popen(
        command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE, start_new_session=True
    )


def _converse(process: "subprocess.Popen[bytes]", lines: bytes, handle: Callable[[Message], None]) -> Done:
    assert process.stderr is not None  # noqa: S101 - opened as a pipe
    _limited(process, lambda: _send(process, lines))
    for message in messages_of(process):
        handle(message)
        match message:
            case Done():
                return message
            case Failed(text, code, advice):
                raise JobFailed(remedies.Message.showing(text, map(Advice.restored, advice)), code)
            case Prepared():
                _send(process, GO_ON)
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


def _limited[T](process: "subprocess.Popen[bytes]", talk: Callable[[], T]) -> T:
    """Call `talk`, and kill the process if that blocks for SILENCE_SECONDS."""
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


def messages_of(process: "subprocess.Popen[bytes]") -> Iterator[Message]:
    assert process.stdout is not None  # noqa: S101 - opened as a pipe
    while line := _limited(process, process.stdout.readline):
        if line.startswith(CHUNK) and line.endswith(b"\n"):
            yield _limited(process, partial(Chunk.read, line, process.stdout))
            continue
        try:
            yield decode(line, Message)
        except ValueError:
            log.debug("a job wrote a line that is no message: %r", line)


def _end(process: "subprocess.Popen[bytes]") -> None:
    """Close the job's input, which ends it, and wait until its container is gone.

    Its output is read to the end: on a closed pipe, `docker run` would exit before the container is removed.
    """
    try:
        process.communicate(timeout=20)
    except subprocess.TimeoutExpired:
        process.kill()
        process.wait()


def _explain(refusal: str) -> str:
    text = " ".join(refusal.split())
    if any(word in text.lower() for word in TAKEN):
        return "two backup jobs of this stack are running already; try again when one has ended"
    return f"Docker could not start the job: {text[-1000:]}"
