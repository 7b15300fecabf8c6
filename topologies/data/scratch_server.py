"""A temporary server, apart from every stack, that loads a snapshot: to read its digest, or to copy its keys elsewhere.

It runs in a container of the node image, reachable on loopback only, with a password that nobody else knows. On a remote
Docker engine it is reached through a tunnel.

The server is configured as a replica of a primary that does not exist, because replicas do not delete what expires. What it
loaded therefore stays exactly as it is while it is read.
"""

import contextlib
import io
import secrets
import tarfile
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass, field, replace
from typing import Any

import docker
import redis
from docker.errors import DockerException, ImageNotFound, NotFound
from docker.models.containers import Container

from topologies.data.pipeline import Pipeline
from topologies.data.scratch_content import (
    AOF_FOLDER,
    AOF_MANIFEST,
    SNAPSHOT,
    Content,
    FilesOnVolume,
    SnapshotFile,
    pack_folder,
)
from topologies.data.scratch_log import explain_exit, name_of, require_no_failed_commands
from topologies.data.slot_deletions import delete_command
from topologies.data.unreadable_entries import VALIDATION, unreadable_entry
from topologies.docker.containers import owned_objects
from topologies.docker.containers.container import (
    DEFAULT_NETWORK,
    ContainerDescription,
    Mount,
    Port,
    create_container,
    remove_container,
)
from topologies.docker.engine.docker_client import docker_client
from topologies.docker.engine.exposure import forwards_from_neighbours
from topologies.docker.engine.location import is_engine_remote
from topologies.docker.images.image_facts import read_facts
from topologies.docker.images.server_command import server_command
from topologies.docker.network.remote_engine import tunnel
from topologies.errors import InvalidInput, Unreachable
from topologies.plan.nodes import ONE_HOP
from topologies.remedies import Remedy
from topologies.servers.connect import is_redis_at, new_connection, open_client
from topologies.servers.replies import uncovered
from topologies.servers.server_connection import BinaryConnection
from topologies.servers.timeouts import Timeouts
from topologies.spec.host_names import LOCAL_HOST
from topologies.stack.inventory import DEFAULT_DATABASES, TemporaryEngine
from topologies.stack.runs import is_dead
from topologies.util.waiting import Deadline

KIND = "scratch server {}"
SOURCE = "redis-topologies.scratch.source"
"""Label: which snapshot a scratch server holds."""
FOLDER, SETTINGS = "scratch", "server.conf"
VOLUME_FOLDER = "/files"
INCREMENTS = "increments.manifest"
"""A manifest of the increments alone."""
PORT = 6379
NO_PRIMARY = ("127.0.0.1", "0")
"""Nothing can listen on port 0, so this primary is never found."""
START_SECONDS = 30.0
CONNECT_SECONDS = 2.0
COMMAND_SECONDS = 60.0
DUMP_SECONDS = 600.0
"""The time of DUMP grows faster than the key's size: 40 s for a key of 300 MB on a busy machine."""
POLL_SECONDS = 0.05
RAW_BYTES = 1 << 18
DIRECT_SECONDS = 0.5
TUNNEL_SECONDS = 15.0
"""The first reply through a tunnel waits for `docker exec`, and perhaps for several ssh logins."""
YIELD = "chrt --batch --sched-runtime 100000000 --pid 0 $$ >/dev/null 2>&1 || true\n"
"""Requests a long scheduler time slice, so that nodes preempt this server. Without kernel support they wait a little longer."""
FIRST_TO_BE_KILLED = 1000
"""When the machine runs out of memory, the kernel ends this server, and not a node of a stack."""


@dataclass(frozen=True)
class ScratchServer:
    """A scratch server that has loaded its content."""

    name: str
    host: str
    port: int
    notes_database: int
    """Callers may keep notes in this database: the content has no keys there."""
    _password: str = field(repr=False)

    @property
    def is_relay(self) -> bool:
        """Whether it follows a real primary, and so has no database for notes (migration/relay.py)."""
        return self.notes_database < 0

    def client(self, seconds: float = COMMAND_SECONDS) -> redis.Redis:
        """A client without retries whose replies are bytes."""
        return open_client((self.host, self.port), None, self._password, Timeouts(CONNECT_SECONDS, seconds), protocol=2)

    def connect(self, seconds: float = COMMAND_SECONDS) -> "ScratchConnection":
        """A connection of its own; close it."""
        return ScratchConnection(self, self._password, seconds)

    def ask_once[T](self, question: "Callable[[ScratchConnection], T]") -> T:
        """The answer to `question` on a connection of its own."""
        with self.connect() as connection:
            return question(connection)


class ScratchConnection(BinaryConnection):
    """An open connection to a scratch server."""

    def __init__(self, server: ScratchServer, password: str, seconds: float) -> None:
        timeouts = Timeouts(CONNECT_SECONDS, seconds)
        super().__init__(server.name, new_connection((server.host, server.port), "", password, timeouts, decode=False))
        self.notes_database = server.notes_database
        self.pipeline = Pipeline(self._connection, server.name)
        self.open()

    def raw_bytes(self) -> Iterator[bytes]:
        """What the server sends from now on, unparsed. Raises Unreachable when that ends."""
        try:
            while chunk := self._connection._sock.recv(RAW_BYTES):
                yield chunk
        except OSError as error:
            raise self._explain(error) from None
        raise self._explain(ConnectionError("it closed the connection"))


@contextmanager
def scratch_server(
    stack: str,
    purpose: str,
    server: TemporaryEngine | str,
    content: Content | None = None,
    report: Callable[[str], None] = lambda _: None,
) -> Iterator[ScratchServer]:
    """A running scratch server that has loaded `content`; removed at the end.

    It works for `stack`; `purpose` becomes a part of its name. `server` is the engine of a stack, with its modules, or a bare
    image. A server that a killed run left behind is used again when it holds the same content, else removed. Raises InvalidInput
    when the server cannot load all of the content, Unreachable when there is no Docker engine or no image.
    """
    kind = KIND.format(purpose)
    image, command = image_and_command(server, f"/{FOLDER}/{SETTINGS}")
    engine = docker_client(LOCAL_HOST)
    try:
        container = _find_left_behind(engine, kind, stack, content)
        if container is None:
            owned_objects.remove_abandoned(engine, kind, stack)
            container = _create(engine, stack, purpose, image, YIELD + _cut(content) + command, content)
    except ImageNotFound:
        engine.close()
        raise Unreachable(f"there is no image {image} to load a snapshot with", Remedy.UP(stack)) from None
    except DockerException as error:
        engine.close()
        raise Unreachable(f"no scratch server can be made: {error}") from None
    with contextlib.closing(engine), contextlib.ExitStack() as held:
        held.callback(remove_container, container)
        if container.status == "running":
            report("found loaded already")
            settings = _read_settings(container)
        else:
            settings = data_settings(server) | _settings(secrets.token_urlsafe(24), content)
            text = "".join(f"{name} {value}\n" for name, value in settings.items())
            container.put_archive("/", pack_folder(FOLDER, SETTINGS, text.encode(), content))
            container.start()
        tunnel_port = held.enter_context(tunnel(str(container.name), PORT)) if is_engine_remote() else None
        with _naming_unreadable_entries(container, server, content):
            scratch = _await_loaded(container, settings, content, report, tunnel_port)
        if content is not None:
            require_no_failed_commands(container, content)
        if isinstance(content, FilesOnVolume) and content.slots:
            with contextlib.closing(scratch.connect(DUMP_SECONDS)) as session:
                session.ask(*delete_command(uncovered([content.slots])))
        yield scratch


@contextmanager
def _naming_unreadable_entries(container: Container, server: TemporaryEngine | str, content: Content | None) -> Iterator[None]:
    """Raise UnreadableEntry in place of InvalidInput, if a bug of the server keeps it from loading whole data."""
    try:
        yield
    except InvalidInput:
        facts = read_facts(container.client, server) if isinstance(server, str) else server
        log = container.logs().decode(errors="replace")
        if error := unreadable_entry((facts.name, facts.version), name_of(content), log):
            raise error from None
        raise


def _create(engine: docker.DockerClient, stack: str, purpose: str, image: str, script: str, content: Content | None) -> Container:
    description = ContainerDescription(
        image=image,
        command=["sh", "-ec", script],
        name=f"redis-{stack}-scratch-{purpose}-{secrets.token_hex(4)}",
        labels={**owned_objects.labels(KIND.format(purpose), stack), SOURCE: content.source if content else ""},
        writable_image=True,
        mounts=[Mount(content.volume, VOLUME_FOLDER, writable=True)] if isinstance(content, FilesOnVolume) else (),
        network=DEFAULT_NETWORK,
        ports=[Port(PORT)],
        memory_mib=None,
        oom_score=FIRST_TO_BE_KILLED,
        sysctls=ONE_HOP if forwards_from_neighbours(engine.info()) else {},
    )
    return create_container(engine, description)


def _find_left_behind(engine: docker.DockerClient, kind: str, stack: str, content: Content | None) -> Container | None:
    """A running server that a dead run made for the same purpose from the same content."""
    if content is None:
        return None
    for found in owned_objects.find(engine, kind, stack):
        if found.kind == "container" and found.labels.get(SOURCE) == content.source and is_dead(found.run):
            with contextlib.suppress(NotFound):
                container = engine.containers.get(found.id)
                if container.status == "running":
                    return container
    return None


def _read_settings(container: Container) -> dict[str, str]:
    stream, _ = container.get_archive(f"/{FOLDER}/{SETTINGS}")
    with tarfile.open(fileobj=io.BytesIO(b"".join(stream))) as packed:
        member = packed.extractfile(SETTINGS)
        lines = member.read().decode().splitlines() if member else []
    return {name: value for name, _, value in (line.partition(" ") for line in lines)}


def image_and_command(server: TemporaryEngine | str, settings_file: str) -> tuple[str, str]:
    """The image of an engine, and the shell command that starts its server, with its modules."""
    image, modules = (server, ()) if isinstance(server, str) else (server.image, server.modules)
    return image, f"exec {server_command(settings_file, modules=modules)}"


def data_settings(server: TemporaryEngine | str) -> dict[str, str]:
    """The stack's parameters for a configuration file. A spec allows no quotes in their values."""
    return {} if isinstance(server, str) else {name: f'"{value}"' for name, value in server.parameters.items()}


def _cut(content: Content | None) -> str:
    """Shell commands that cut append-only files at their second.

    The base is left to the server, because valkey-check-aof 9.1 takes every base of Valkey 9.1 for damaged.
    """
    if not isinstance(content, FilesOnVolume) or not content.cut_at:
        return ""
    folder = f"{VOLUME_FOLDER}/{content.folder}/{content.append_only_folder}"
    check = "$(command -v redis-check-aof || command -v valkey-check-aof)"
    return (
        f"grep ' type i$' {folder}/{AOF_MANIFEST} > {folder}/{INCREMENTS}\n"
        f"{check} --truncate-to-timestamp {content.cut_at} {folder}/{INCREMENTS}\n"
    )


def _settings(password: str, content: Content | None) -> dict[str, str]:
    databases = content.databases if content else DEFAULT_DATABASES
    settings = {
        "port": str(PORT),
        "bind": "* -::*",
        "protected-mode": "no",
        "requirepass": password,
        "dir": f"/{FOLDER}",
        "dbfilename": SNAPSHOT,
        "save": '""',
        "appendonly": "no",
        "appendfsync": "no",
        "auto-aof-rewrite-percentage": "0",
        "databases": str(databases + 1),  # the last one is for notes
        "maxmemory": "0",
        "proto-max-bulk-len": "4gb",
        "replicaof": " ".join(NO_PRIMARY),
        "replica-read-only": "no",
        **VALIDATION,
    }
    if isinstance(content, FilesOnVolume):
        settings["dir"] = f"{VOLUME_FOLDER}/{content.folder}"
        if content.append_only_folder:
            settings |= {"appendonly": "yes", "appenddirname": content.append_only_folder}
    elif isinstance(content, SnapshotFile):
        accepts_cut = "yes" if content.may_be_cut else "no"
        settings |= {"appendonly": "yes", "appenddirname": AOF_FOLDER, "aof-load-truncated": accepts_cut}
    return settings


def _await_loaded(
    container: Container,
    settings: Mapping[str, str],
    content: Content | None,
    report: Callable[[str], None],
    tunnel_port: int | None,
) -> ScratchServer:
    """Wait until the server has loaded its content and answers."""
    deadline = Deadline(f"scratch server {container.name}", START_SECONDS, POLL_SECONDS)
    problem = "it has not answered yet"
    server: ScratchServer | None = None
    while True:
        container.reload()
        if container.status == "exited":
            raise explain_exit(container, content)
        binding = (container.attrs["NetworkSettings"]["Ports"] or {}).get(f"{PORT}/tcp")
        if binding and server is None:
            port, notes_database = tunnel_port or int(binding[0]["HostPort"]), int(settings["databases"]) - 1
            server = ScratchServer(str(container.name), "127.0.0.1", port, notes_database, settings["requirepass"])
        if server is not None:
            try:
                with server.client(TUNNEL_SECONDS if tunnel_port else 2.0) as client:
                    info: Any = client.info("persistence")
                if not info["loading"]:
                    return server if tunnel_port else by_shortest_way(server, container, PORT)
                deadline.restart()
                problem = f"loading, {info.get('loading_loaded_perc', '?')} % done"
                report(problem)
            except redis.RedisError as error:
                problem = str(error)
                if problem.startswith("BUSY"):  # with a script that deletes the keys of slots
                    deadline.restart()
        if not deadline.pause(problem):
            raise Unreachable(deadline.timeout_message)


def by_shortest_way(server: ScratchServer, container: Container, port: int) -> ScratchServer:
    """Return the server under its container's address, if this machine can reach that.

    That avoids the proxy behind a published port, which takes as much CPU time as the server.
    """
    for network in container.attrs["NetworkSettings"]["Networks"].values():
        if not network["IPAddress"] or not is_redis_at((network["IPAddress"], port), DIRECT_SECONDS):
            continue
        direct = replace(server, host=network["IPAddress"], port=port)
        try:
            with direct.client(DIRECT_SECONDS) as client:
                client.ping()  # the password shows that it is the same server
        except redis.RedisError:
            continue
        return direct
    return server
