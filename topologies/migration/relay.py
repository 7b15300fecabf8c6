"""A relay: a container that replicates one server of the source. The migration reads all data from relays.

The source has the load of one more replica and nothing else. The relay keeps the latest changes, so a migration that was
interrupted goes on; and it can be frozen while its data is compared. It outlives this process. It also stores the source's
addresses and login for the next command, because only an administrator of the Docker engine can read its files.
"""

import io
import json
import secrets
import socket
import tarfile
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass, replace
from functools import partial
from typing import Any, Literal

from docker.errors import APIError, DockerException, ImageNotFound, NotFound
from docker.models.containers import Container

from topologies.backup.restore.compatibility import reading_problem
from topologies.data.scratch_content import USER_ID
from topologies.data.scratch_server import ScratchConnection, ScratchServer, by_shortest_way, data_settings, image_and_command
from topologies.data.unreadable_entries import VALIDATION, shows_loading_bug, unreadable_entry
from topologies.docker.containers import owned_objects
from topologies.docker.containers.container import DEFAULT_NETWORK, ContainerDescription, Port, create_container, remove_container
from topologies.docker.engine.docker_client import docker_client
from topologies.docker.images.image_facts import read_facts
from topologies.docker.images.node_images import engine_for
from topologies.docker.network.remote_engine import require_local_engine
from topologies.docker.volumes.volume_files import read_from
from topologies.errors import CheckFailed, ToolkitError, Unreachable
from topologies.migration.relay_routes import HOST_NETWORK, Route, find_routes, routes_into
from topologies.migration.source import RELAY_NAME, Source
from topologies.migration.source_server import Login, SourceServer
from topologies.remedies import Remedy
from topologies.security.certificate_authority import issue, new_authority
from topologies.servers.replies import info_fields
from topologies.spec.host_names import LOCAL_HOST
from topologies.spec.modules.known import loaded_modules
from topologies.stack.inventory import TemporaryEngine
from topologies.util.waiting import Deadline, wait_until

TO_STACK, FROM_STACK, MIRROR = "migration", "return of a migration", "mirror of a migration"
"""Purposes of relays: the migration, its reversal, and the mirror of a source that refuses replication."""
FOLDER, SETTINGS, RELAY = "relay", "server.conf", "relay.json"
CA, OWN_CERTIFICATE = "ca.crt", "relay.pem"
NUMBER = "redis-topologies.relay.number"
PORTS = range(61000, 65536)
"""Above the ports that Linux gives to outgoing connections."""
LOOPBACK = "127.0.0.1"
BACKLOG = "512mb"
"""The replication backlog, from which an interrupted migration resumes. It is allocated as it fills."""
FREEZE_MS = 3_600_000
"""Longest freeze, should this process be killed during one."""
SILENT_SECONDS = 75.0
"""Timeout without progress while a relay connects to the source."""
GIVE_UP_SECONDS = 65
"""A relay gives up a source that is silent for 60 s (repl-timeout), and its log says so."""
POLL_SECONDS = 0.1
LOG_SECONDS = 1.0
"""Interval between reads of a relay's log, which cost the Docker engine CPU time."""
KEEP_SECONDS, DONE = 2.0, "-- done --"
LOG_LINES = 40
BEGINNING, MOST_BEGINNINGS, MORE_LOG_LINES = "sync: Loading DB in memory", 3, 300
"""The log message of a full sync, and how many of them in the log's tail indicate a loop."""
REFUSALS = ("aborted replication", "NOPERM", "unknown command")
OBSTACLES = ("Unable to AUTH", "RDB format", "Fatal", "no matching module type")
FAILURES = ("rror condition on socket", "rror reply to PING")
"""Log messages of a refused replication: unsupported, wrong login or version, or a temporary error."""
CONNECTED, NOT_CONNECTED = "connect for SYNC fired", ("rror condition on socket", "Unable to connect")
ROUTE_SECONDS = 8.0
"""How long a route to the source is tried before the next one."""
RDB_ERROR = "error in RDB reading"
MODULE_STATE = "AUX module data I can't load"
"""Matches the error for a module's auxiliary data in a snapshot. Even unused modules write such data."""


class ReplicationRefused(CheckFailed):
    """No replica can follow the source, whose keys may still be read one by one; the message has the reason."""


@dataclass(frozen=True)
class Position:
    """A relay's position in the replication stream, and the database that the stream has selected there."""

    replication_id: str
    offset: int
    database: int


class Relay:
    """The relay of `server`, which is number `number` of the source."""

    def __init__(self, container: Container, port: int, password: str, number: int) -> None:
        self.number, self.password = number, password
        self.server = ScratchServer(str(container.name), LOOPBACK, port, -1, password)
        self._container = container

    @property
    def address(self) -> tuple[str, int]:
        return self.server.host, self.server.port

    def bypass_proxy(self) -> "Relay":
        """Talk to the container itself where this machine can; see `by_shortest_way`."""
        self._container.reload()
        self.server = by_shortest_way(self.server, self._container, self.server.port)
        return self

    def has_route(self) -> bool:
        """Whether the relay reaches the source, and this machine the relay. Raises like `await_copy` if the relay exits."""
        deadline = Deadline(f"{self._container.name} to reach the source", ROUTE_SECONDS)
        while True:
            is_connected = any(CONNECTED in line for line in self._log("all"))  # modules log many lines after it
            if self._info() and is_connected:
                return True
            if (not is_connected and self._line(NOT_CONNECTED)) or not deadline.pause():
                return False

    def remove(self) -> str:
        """Remove a relay that has no route, and return the reason from its log."""
        reason = self._line(NOT_CONNECTED) or "no answer"
        remove_container(self._container)
        return reason

    def connect(self) -> ScratchConnection:
        return self.server.connect()

    def has_modules(self) -> bool:
        return bool(self.server.ask_once(lambda connection: loaded_modules(connection.ask)))

    def await_copy(self, report: Callable[[int, int], None]) -> None:
        """Wait until the relay is in sync. `report` gets the received and the total bytes.

        Raises ReplicationRefused with the source's reason.
        """
        last, seen, looked = time.monotonic(), "", -LOG_SECONDS
        while True:
            fields = self._info()
            if fields.get("master_link_status") == "up" and fields.get("loading") == "0":
                return
            read, total = (int(fields.get(f"master_sync_{name}_bytes", 0)) for name in ("read", "total"))
            report(read, total)
            state = f"{read} {fields.get('loading_loaded_bytes')}"
            if state != seen:
                last, seen = time.monotonic(), state
            if (silent := fields.get("master_sync_last_io_seconds_ago")) is not None:
                last = max(last, time.monotonic() - int(silent))  # the source saves its data to its disk first
            if time.monotonic() - looked >= LOG_SECONDS:
                looked = time.monotonic()
                self._require_no_refusal()
            if time.monotonic() - last > SILENT_SECONDS and not self._has_logged(GIVE_UP_SECONDS):
                last = time.monotonic()  # connected, and waiting until the source has ended another snapshot
            if time.monotonic() - last > SILENT_SECONDS:
                reason = self._line(FAILURES) or "no reason is known"
                raise Unreachable(f"the source has sent nothing to its new replica for {SILENT_SECONDS:g} s: {reason}")
            time.sleep(POLL_SECONDS)

    def _require_no_refusal(self) -> None:
        """Raise if the relay's log shows that the sync cannot succeed."""
        self._require_readable_entries()
        if reason := self._line((MODULE_STATE,)):
            raise ReplicationRefused(f"a replica cannot load the snapshot of the source: {reason}")
        if reason := self._line(REFUSALS):
            raise ReplicationRefused(f"the source does not accept a replica: {reason}")
        if reason := self._line(OBSTACLES):
            raise CheckFailed(f"a replica cannot follow the source: {reason}")
        if sum(BEGINNING in line for line in self._log(MORE_LOG_LINES)) >= MOST_BEGINNINGS:
            raise CheckFailed(
                "the source has cut off its new replica again and again, because more changes while its data is sent than "
                "client-output-buffer-limit allows: raise it there, for example with CONFIG SET client-output-buffer-limit "
                "'replica 2gb 1gb 300'"
            )

    def _require_readable_entries(self) -> None:
        log = "\n".join(self._log(MORE_LOG_LINES))
        if not shows_loading_bug(log):
            return
        facts = read_facts(self._container.client, self._container.attrs["Image"])
        error = unreadable_entry((facts.name, facts.version), "the source", log)
        raise error or CheckFailed(f"a replica refuses the data of the source as damaged: {self._line((RDB_ERROR,))}")

    def await_start(self) -> None:
        """Wait until the relay answers."""
        wait_until(str(self._container.name), lambda: "" if self._info() else "no answer", SILENT_SECONDS, error=Unreachable)

    def _info(self) -> dict[str, str]:
        try:
            return self.server.ask_once(lambda connection: info_fields(bytes(connection.ask("INFO")).decode(errors="replace")))
        except Unreachable:
            self._container.reload()
        if self._container.status != "running":
            self._require_no_refusal()
            raise Unreachable(f"{self._container.name} has ended: {self._last_line()}")
        return {}  # it is just starting

    def _line(self, parts: Sequence[str]) -> str:
        """The last line of its log with one of these parts; empty without any."""
        found = next((line for line in reversed(self._log()) if any(part in line for part in parts)), "")
        return found.partition(" # ")[2] or found

    def _last_line(self) -> str:
        return self._line((*REFUSALS, *OBSTACLES, *FAILURES)) or next(reversed(self._log()), "it wrote no log")

    def _has_logged(self, seconds: float) -> bool:
        """Whether it has written to its log within so many seconds."""
        return bool(self._container.logs(since=time.time() - seconds))

    def _log(self, lines: int | Literal["all"] = LOG_LINES) -> list[str]:
        found: list[str] = self._container.logs(tail=lines).decode(errors="replace").splitlines()
        return found


def position(connection: ScratchConnection, *commands: Sequence[Any]) -> tuple[Position, list[Any]]:
    """Atomically read a relay's position and its replies to the read-only `commands`."""
    everything: list[Sequence[Any]] = [
        ("MULTI",), *commands, ("INFO", "replication"), ("CLIENT", "LIST", "TYPE", "master"), ("EXEC",)
    ]  # fmt: skip
    for command in everything:
        connection.send(*command)
    problem: ToolkitError | None = None
    results: Any = None
    for _ in everything:
        try:
            results = connection.receive()
        except ToolkitError as error:
            problem = problem or error
    if problem is not None:
        raise problem
    *replies, info, clients = results
    if failed := next((reply for reply in results if isinstance(reply, Exception)), None):
        raise CheckFailed(f"the relay cannot read its data: {failed}")
    fields = info_fields(bytes(info).decode(errors="replace"))
    words = dict(word.partition("=")[::2] for word in bytes(clients).decode(errors="replace").split())
    if "db" not in words:
        raise Unreachable("the relay has lost its connection to the source")
    return Position(fields["master_replid"], int(fields["master_repl_offset"]), int(words["db"])), replies


def relay_engine(source: Source, engine: TemporaryEngine) -> TemporaryEngine:
    """The engine of the target, or that of the source where the target's cannot read its data. Raises Unreachable."""
    if not reading_problem((source.engine, source.version), (engine.name, engine.version)):
        return engine
    return TemporaryEngine.of(engine_for(docker_client(LOCAL_HOST), source.engine, source.version), {})


def start_relays(stack: str, purpose: str, engine: TemporaryEngine | str, source: Source) -> list[Relay]:
    """A relay for each primary of the source; removes those of earlier migrations of `stack`."""
    require_local_engine("a migration")
    remove_relays(stack, purpose)
    client = docker_client(LOCAL_HOST)
    image, command = image_and_command(engine, f"/{FOLDER}/{SETTINGS}")
    relays = []
    try:
        for number, server in enumerate(source.primaries, start=1):
            description = ContainerDescription(
                image=image,
                command=["sh", "-ec", command],
                name=f"redis-{stack}-relay-{number}-{secrets.token_hex(3)}",
                labels={**owned_objects.labels(purpose, stack), NUMBER: str(number)},
                writable_image=True,
                memory_mib=None,
            )
            relays.append(_start_on_best_route(client, description, source.login, server, data_settings(engine)))
    except ImageNotFound:
        raise Unreachable(f"there is no image {image} for a replica of the source", Remedy.UP(stack)) from None
    except DockerException as error:
        raise Unreachable(f"no replica of the source can be made: {error}") from None
    return relays


def _start_on_best_route(
    client: Any, description: ContainerDescription, login: Login, server: SourceServer, parameters: Mapping[str, str]
) -> Relay:
    """Raises Unreachable when no route leads to the server."""
    if not server.port:  # a mirror follows nobody
        return _start(client, description, login, server, Route(DEFAULT_NETWORK, "", 0), parameters)
    failures = []
    find = routes_into if server.is_container else find_routes
    for route in find(client, server.host, server.port):
        try:
            relay = _start(client, description, login, server, route, parameters)
        except APIError as error:
            if isinstance(error, ImageNotFound):
                raise
            reason = str(error.explanation)
        else:
            if relay.has_route():
                return relay.bypass_proxy()
            reason = relay.remove()
        failures.append(f"{route.host}:{route.port} in network {route.network}: {reason}")
    raise Unreachable(
        f"no container reaches {server}, as a replica of it must ({'; '.join(failures)}). Name an address of the source that "
        "containers reach, such as that of this machine in its network"
    )


def _start(
    client: Any,
    description: ContainerDescription,
    login: Login,
    server: SourceServer,
    route: Route,
    parameters: Mapping[str, str],
) -> Relay:
    port, password = _free_port(), secrets.token_urlsafe(24)
    settings = {**parameters, **_settings(login, server, route, port, password)}
    files = {
        SETTINGS: "".join(f"{name} {value}\n" for name, value in settings.items()),
        RELAY: json.dumps({"port": port, "password": password}),
        CA: login.ca,
        OWN_CERTIFICATE: _certificate(login),
    }
    if route.network == HOST_NETWORK:
        container = create_container(client, replace(description, network=HOST_NETWORK))
    else:  # the network of the source may be internal, where no port is published
        container = create_container(client, replace(description, network=DEFAULT_NETWORK, ports=[Port(port, port)]))
    try:
        if route.network not in (HOST_NETWORK, DEFAULT_NETWORK):
            client.api.connect_container_to_network(container.id, route.network)
        container.put_archive("/", _pack(files))
        container.start()
    except BaseException:
        remove_container(container)
        raise
    return Relay(container, port, password, int(description.labels[NUMBER]))


def find_relays(stack: str, purpose: str) -> list[Relay]:
    """The relays of the last migration that still run, in the order of the source's primaries."""
    relays = []
    for number, container in sorted(relay_containers(stack, purpose).items()):
        if container.status == "running" and (notes := read_file(container, RELAY)):
            relays.append(Relay(container, notes["port"], notes["password"], number).bypass_proxy())
    return relays


def stop_relays(stack: str, purpose: str) -> None:
    """End the servers, whose data is not needed any more. Their files stay."""
    for container in relay_containers(stack, purpose).values():
        if container.status == "running":
            container.kill()


def remove_relays(stack: str, purpose: str) -> None:
    owned_objects.remove_all(docker_client(LOCAL_HOST), purpose, stack)


def forget_everything(stack: str) -> None:
    """Remove all relays of a migration, with their files."""
    for purpose in (FROM_STACK, MIRROR, TO_STACK):
        remove_relays(stack, purpose)


def relay_containers(stack: str, purpose: str) -> dict[int, Container]:
    """The containers of relays by number, running or not."""
    engine = docker_client(LOCAL_HOST)
    found = {}
    for one in owned_objects.find(engine, purpose, stack):
        with suppress(NotFound):
            found[int(one.labels[NUMBER])] = engine.containers.get(one.id)
    return found


def read_file(container: Container, name: str) -> dict[str, Any] | None:
    """Read a file from a relay's container; None if it does not exist."""
    text = read_from(container, name, f"/{FOLDER}")
    return None if text is None else json.loads(text)


def write_file(container: Container, name: str, data: Mapping[str, Any]) -> None:
    """Write a file to a relay's container. Raises Unreachable."""
    try:
        container.put_archive("/", _pack({name: json.dumps(data)}))
    except DockerException as error:
        raise Unreachable(f"{container.name} cannot keep the record of the migration: {error}") from None


@contextmanager
def prepared_file(container: Container, name: str, data: Mapping[str, Any]) -> Iterator[Callable[[], None]]:
    """Yield a function that writes the file without delay: `write_file` takes tenths of a second on a busy machine.

    A shell in the container waits for the call, and writes nothing if this process ends first. If no shell can run, the function
    falls back to `write_file`.
    """
    write_file(container, f"{name}.next", data)
    script = f"read -r _ && mv /{FOLDER}/{name}.next /{FOLDER}/{name} && echo {DONE}"
    engine: Any = container.client.api  # type: ignore[union-attr]
    try:
        stream = engine.exec_start(engine.exec_create(container.id, ["sh", "-c", script], stdin=True)["Id"], socket=True)
    except DockerException:  # it does not run, as after a cut-over
        yield partial(write_file, container, name, data)
        return
    connection: socket.socket = getattr(stream, "_sock", stream)

    def keep() -> None:
        answer = b""
        with suppress(OSError):
            connection.settimeout(KEEP_SECONDS)
            connection.sendall(b"\n")
            while DONE.encode() not in answer and (more := connection.recv(1024)):
                answer += more
        if DONE.encode() not in answer:
            write_file(container, name, data)

    try:
        yield keep
    finally:
        with suppress(OSError):
            connection.shutdown(socket.SHUT_RDWR)
        stream.close()


def _settings(login: Login, server: SourceServer, route: Route, port: int, password: str) -> Mapping[str, str]:
    settings = {
        "port": str(port),
        "bind": LOOPBACK if route.network == HOST_NETWORK else "* -::*",
        "requirepass": password,
        "dir": f"/{FOLDER}",
        "save": '""',
        "appendonly": "no",
        "databases": str(max(16, server.databases)),
        "replica-priority": "0",  # Sentinel must not make it the primary
        "repl-diskless-load": "on-empty-db",
        "repl-backlog-size": BACKLOG,
        "client-output-buffer-limit": "replica 0 0 0",
        "proto-max-bulk-len": "4gb",
        **VALIDATION,
    }
    if server.port:  # a mirror follows nobody
        settings["replicaof"] = f"{route.host} {route.port}"
    if login.password:
        settings["masterauth"] = _quoted(login.password)
        settings |= {"masteruser": _quoted(login.user)} if login.user else {}
    if login.ca:  # a server needs a certificate even for outgoing TLS
        files = {"tls-ca-cert-file": CA, "tls-cert-file": OWN_CERTIFICATE, "tls-key-file": OWN_CERTIFICATE}
        settings |= {"tls-replication": "yes", **{name: f"/{FOLDER}/{file}" for name, file in files.items()}}
    host, _, announced = server.announce_as.rpartition(":")
    return settings | {"replica-announce-ip": host or RELAY_NAME, "replica-announce-port": announced or str(port)}


def _certificate(login: Login) -> str:
    """The client certificate for a source with TLS; any will do for one that wants none."""
    return login.certificate or (issue(new_authority("relay"), "relay", [LOOPBACK]) if login.ca else "")


def _quoted(text: str) -> str:
    """Quote arbitrary text for a server's configuration file."""
    return '"' + "".join(f"\\x{byte:02x}" for byte in text.encode()) + '"'


def _free_port() -> int:
    """A port that is free on all addresses. It is not left to the kernel: its choices also go to outgoing connections, and one
    of them could take the port before the relay has started."""
    for port in secrets.SystemRandom().sample(PORTS, len(PORTS)):
        with socket.socket() as probe, suppress(OSError):
            probe.bind(("", port))
            return port
    raise Unreachable(f"no port from {PORTS[0]} to {PORTS[-1]} is free for a relay")


def _pack(files: Mapping[str, str]) -> bytes:
    packed = io.BytesIO()
    with tarfile.open(fileobj=packed, mode="w") as archive:
        folder = tarfile.TarInfo(FOLDER)
        folder.type, folder.mode, folder.uid, folder.gid = tarfile.DIRTYPE, 0o700, USER_ID, USER_ID
        archive.addfile(folder)
        for name, text in files.items():
            entry = tarfile.TarInfo(f"{FOLDER}/{name}")
            entry.mode, entry.uid, entry.gid, entry.size = 0o600, USER_ID, USER_ID, len(text.encode())
            archive.addfile(entry, io.BytesIO(text.encode()))
    return packed.getvalue()
