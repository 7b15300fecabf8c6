"""Runs Docker Compose on a project, and stops the clients of a service while that is replaced."""

import json
import subprocess
from collections.abc import Collection, Mapping
from contextlib import closing, suppress
from graphlib import TopologicalSorter
from pathlib import Path
from tempfile import TemporaryFile
from typing import Any

from docker.errors import APIError, NotFound

from topologies.compose.project import ComposeProject, container_of
from topologies.compose.starts import LABEL
from topologies.docker.containers import owned_objects
from topologies.docker.containers.container import ContainerDescription, run_container
from topologies.docker.engine.docker_client import docker_client
from topologies.docker.images.image_recipes import FORWARDER_IMAGE
from topologies.errors import CheckFailed
from topologies.spec.host_names import LOCAL_HOST
from topologies.util.drafts import write_whole
from topologies.util.interruption import uninterrupted
from topologies.util.progress import Report
from topologies.util.tcp_sockets import parse_sockets

KILLED = 137
LAST_LINES = 5


def run_compose(project: ComposeProject, override: Path | None, *arguments: str) -> None:
    """Run a command of Compose on the project's own files and `override`. Raises CheckFailed with its last lines.

    It runs to its end also after Ctrl-C, or if this process is killed: half a replacement leaves a service with two containers.
    """
    command = [*project.command(*([override] if override else [])), *arguments]
    with TemporaryFile("w+", encoding="utf-8", errors="replace") as output:
        with uninterrupted():
            process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=output, stderr=output, start_new_session=True)
            process.wait()
        output.seek(0)
        lines = [line.strip() for line in output if line.strip() and "level=warning" not in line]
    if process.returncode:
        raise CheckFailed(f"`docker compose {arguments[0]}` failed: {' '.join(lines[-LAST_LINES:])}")


def peers_of(sockets: str, port: int) -> set[str]:
    """The addresses that are connected to a local port, from the text of /proc/net/tcp and /proc/net/tcp6. Pure."""
    return {entry.remote_address for entry in parse_sockets(sockets) if entry.local_port == port and entry.remote_port}


def client_services(
    services: Mapping[str, Mapping[str, Any]], server: str, connected: Collection[str], spared: Collection[str]
) -> list[str]:
    """The services that are connected to `server` or depend on it, also through others, in the order of their start. Pure.

    A proxy in front of a client restarts with it, because it may keep the client's former address.
    """
    dependencies = {name: set(service.get("depends_on") or ()) for name, service in services.items()}
    clients: list[str] = []
    for name in TopologicalSorter(dependencies).static_order():
        is_client = name in connected or bool(dependencies.get(name, set()) & {server, *clients})
        if is_client and name != server and name not in spared:
            clients.append(name)
    return clients


class Clients:
    """Stops and starts the containers that use a service. A file lists the stopped ones, for the run after an interruption."""

    def __init__(self, project: ComposeProject, server: str, port: int, spared: Collection[str], say: Report) -> None:
        self._project, self._server, self._port = project, server, port
        self._spared, self._say = spared, say
        self._journal = project.folder / f".redis-topologies-stopped-for-{server}.json"
        self.has_stopped = False

    @property
    def stopped(self) -> dict[str, list[str]]:
        """The ids of the containers that have to start again, by service, in the order of their start."""
        if not self._journal.exists():
            return {}
        found: dict[str, list[str]] = json.loads(self._journal.read_text(encoding="utf-8"))
        return found

    def stop(self, stack: str) -> None:
        """Stop them as a deployment does, so that they finish their work and release their locks. Does it once."""
        if self.has_stopped:
            return
        self.has_stopped = True
        with closing(docker_client(LOCAL_HOST)) as client:
            running = self._running_containers(client)
            peers = self._peers(client, stack)
            connected = {name for name, containers in running.items() if any(_addresses(found) & peers for found in containers)}
            earlier = self.stopped
            spared = set(self._spared) - earlier.keys()
            stopping = {}
            for name in client_services(self._project.services, self._server, {*connected, *earlier}, spared):
                if name in earlier or name in running:
                    stopping[name] = sorted({*earlier.get(name, ()), *(found["Id"] for found in running.get(name, ()))})
            if not stopping:
                return
            write_whole(self._journal, json.dumps(stopping))
            self._say(f"stopping {', '.join(stopping)}")
            run_compose(self._project, None, "stop", *stopping)
            self._warn_of_kills(client, running.keys() & stopping.keys(), running)

    def start(self) -> None:
        """Start the same containers again. `docker compose up` could recreate or scale them, and repeat one-time jobs."""
        stopped = self.stopped
        if not stopped:
            return
        self._say(f"starting {', '.join(stopped)}")
        failures = []
        with closing(docker_client(LOCAL_HOST)) as client:
            for name, containers in stopped.items():
                for container in containers:
                    try:
                        with suppress(NotFound):  # somebody has replaced it since
                            client.api.start(container)
                    except APIError as error:
                        failures.append(f"{name} does not start: {error.explanation}")
        if failures:
            raise CheckFailed("; ".join(failures))
        self._journal.unlink()

    def _running_containers(self, client: Any) -> dict[str, list[dict[str, Any]]]:
        labels = [f"{LABEL}.project={self._project.config['name']}", f"{LABEL}.oneoff=False"]
        running: dict[str, list[dict[str, Any]]] = {}
        for container in client.api.containers(filters={"label": labels}):
            running.setdefault(container["Labels"][f"{LABEL}.service"], []).append(container)
        return running

    def _peers(self, client: Any, stack: str) -> set[str]:
        server = container_of(self._project, self._server)
        if server is None or server.status != "running":
            return set()
        reader = ContainerDescription(
            image=FORWARDER_IMAGE,
            command=["sh", "-c", "cat /proc/net/tcp*"],
            labels=owned_objects.labels("socket-reader", stack),
            network=f"container:{server.id}",
        )
        return peers_of(run_container(client, reader).decode(), self._port)

    def _warn_of_kills(self, client: Any, names: Collection[str], running: Mapping[str, list[dict[str, Any]]]) -> None:
        for name in names:
            if any(client.api.inspect_container(found["Id"])["State"]["ExitCode"] == KILLED for found in running[name]):
                self._say(f"warning: {name} was killed after its stop_grace_period; its locks stay until they expire")


def _addresses(container: Mapping[str, Any]) -> set[str]:
    networks = container["NetworkSettings"]["Networks"].values()
    return {network[key] for network in networks for key in ("IPAddress", "GlobalIPv6Address") if network.get(key)}
