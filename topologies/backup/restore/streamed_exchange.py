"""Exchanges the files of nodes whose volumes a backup job cannot mount, because they are on other Docker hosts.

The job sends the snapshots to this process, which passes each chunk on to a receiver on the right host (receiver.py). They travel
over the connection to that Docker engine, so the hosts need no access to the repository. A slow host slows the job down, and
nothing piles up here.
"""

import base64
import contextlib
import queue
import subprocess
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace

from topologies.backup.docker_objects import FOREIGN_FILE_CAPABILITIES
from topologies.backup.job.protocol import GO_ON, Chunk, Done, Exchange, Failed, Heartbeat, Message, Prepared, Swapped, encode
from topologies.backup.job.run_job import JobFailed, messages_of, start_process
from topologies.backup.restore import receiver
from topologies.backup.restore.exchange_files import TARGETS
from topologies.docker.containers import owned_objects
from topologies.docker.containers.container import ROOT, ContainerDescription, Mount, run_command
from topologies.docker.containers.container_code import bootstrap, pack
from topologies.docker.engine.docker_client import docker_client
from topologies.docker.images.provide import inspect_image, provide_on_hosts
from topologies.errors import ToolkitError, Unreachable
from topologies.plan.nodes import CLIENT_IMAGE
from topologies.remedies import Remedy
from topologies.stack.inventory import Inventory

PURPOSE = "restore receiver"
END_SECONDS = 20.0


class Receivers:
    """The receivers of one exchange, by Docker host. Each method raises the error of a receiver that has failed."""

    def __init__(self, inventory: Inventory, by_host: dict[str, "_Receiver"]) -> None:
        self._inventory = inventory
        self._by_host = by_host

    def write(self, chunk: Chunk) -> None:
        self._by_host[self._inventory.node(chunk.node).docker_host].write(encode(chunk))

    def prepare(self) -> None:
        """Wait until every host has checked its new files. Nothing is replaced yet."""
        self._ask_all(receiver.END_OF_FILES, Prepared)

    def swap(self) -> None:
        """Put the new files in place on all hosts. The nodes must be stopped."""
        self._ask_all(GO_ON, Swapped)

    def stamps(self) -> dict[str, str]:
        """Wait until the old files are deleted; returns the stamp of each new file, by node."""
        stamps: dict[str, str] = {}
        for host in self._by_host.values():
            stamps.update(host.expect(Done).result)
        return stamps

    def _ask_all(self, line: bytes, answer: type[Message]) -> None:
        for host in self._by_host.values():
            host.write(line)
        for host in self._by_host.values():
            host.expect(answer)


@contextlib.contextmanager
def receivers_for(inventory: Inventory, request: Exchange) -> Iterator[Receivers]:
    """Start a receiver on each Docker host that has one of the nodes of `request`. They end with the context."""
    shares = share_by_host(inventory, request)
    with ThreadPoolExecutor() as pool:
        list(pool.map(lambda host: _prepare_host(inventory, host), shares))
    with contextlib.ExitStack() as started:
        by_host = {}
        for host, share in shares.items():
            by_host[host] = started.enter_context(contextlib.closing(_Receiver(inventory, host, share)))
        code = base64.b64encode(pack(receiver.__name__))  # packed while Docker starts the containers
        for host, share in shares.items():
            by_host[host].write(code + b"\n" + encode(share))
        yield Receivers(inventory, by_host)


def share_by_host(inventory: Inventory, request: Exchange) -> dict[str, Exchange]:
    """The part of `request` that concerns each Docker host. Pure."""
    shares = {}
    for host in inventory.docker_hosts:
        names = {node.name for node in inventory.data_nodes if node.docker_host == host}
        wanted = [file for file in request.wanted if file.node in names]
        emptied = [name for name in request.emptied if name in names]
        if wanted or emptied:
            shares[host] = replace(request, wanted=wanted, emptied=emptied)
    return shares


def _prepare_host(inventory: Inventory, host: str) -> None:
    """A receiver whose command was cut off may still wait. It would delete the new files when it notices."""
    address = inventory.engine_address(host)
    with contextlib.closing(docker_client(address)) as client:
        owned_objects.remove_all(client, PURPOSE, inventory.stack)
        if not inspect_image(client, CLIENT_IMAGE):
            provide_on_hosts([address], CLIENT_IMAGE)


def _description(inventory: Inventory, share: Exchange) -> ContainerDescription:
    names = [*(file.node for file in share.wanted), *share.emptied]
    return ContainerDescription(
        image=CLIENT_IMAGE,
        command=["python3", "-c", bootstrap(receiver.__name__)],
        labels=owned_objects.labels(PURPOSE, inventory.stack),
        user=ROOT,
        capabilities=FOREIGN_FILE_CAPABILITIES,
        mounts=[Mount(inventory.node(name).volume, f"{TARGETS}/{name}", writable=True) for name in names],
    )


class _Receiver:
    """The container on one host. A thread reads its messages, and gives it up if it falls silent, which ends a stuck write."""

    def __init__(self, inventory: Inventory, host: str, share: Exchange) -> None:
        self._stack = inventory.stack
        self._host = host
        self._process = start_process(run_command(_description(inventory, share), inventory.engine_address(host)))
        self._answers = queue.SimpleQueue[Message | ToolkitError]()
        self._failure: ToolkitError | None = None
        self._listener = threading.Thread(target=self._listen, daemon=True)
        self._listener.start()

    def write(self, data: bytes) -> None:
        assert self._process.stdin is not None  # noqa: S101 - opened as a pipe
        try:
            self._process.stdin.write(data)
            self._process.stdin.flush()
        except BrokenPipeError:
            self._listener.join()  # it finds out why
        if self._failure:
            raise self._failure

    def expect[M: Message](self, kind: type[M]) -> M:
        answer = self._answers.get()
        if isinstance(answer, ToolkitError):
            raise answer
        assert isinstance(answer, kind)  # noqa: S101 - a receiver answers in a fixed order
        return answer

    def close(self) -> None:
        """End the container's input, and wait until it has tidied up and is gone."""
        assert self._process.stdin is not None  # noqa: S101 - opened as a pipe
        with self._process as process:
            with contextlib.suppress(BrokenPipeError):  # it has ended already
                self._process.stdin.close()
            try:
                process.wait(END_SECONDS)
            except subprocess.TimeoutExpired:
                process.kill()
            self._listener.join()

    def _listen(self) -> None:
        for message in messages_of(self._process):
            if isinstance(message, Failed):
                self._fail(JobFailed(message.message, message.exit_code))
                return
            if not isinstance(message, Heartbeat):
                self._answers.put(message)
            if isinstance(message, Done):
                return
        assert self._process.stderr is not None  # noqa: S101 - opened as a pipe
        reason = " ".join(self._process.stderr.read().decode(errors="replace").split())[-1000:]
        self._fail(
            Unreachable(
                f"the container that receives the files on host {self._host} is lost: {reason or 'it does not answer'}",
                Remedy.STATUS(self._stack, when="to see whether that host works"),
            )
        )

    def _fail(self, error: ToolkitError) -> None:
        self._failure = error
        self._answers.put(error)
