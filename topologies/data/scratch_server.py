"""A temporary server, apart from every stack, that loads a snapshot: to read its digest, or to copy its keys elsewhere.

It runs in a container of the node image, reachable on loopback only, with a password that nobody else knows.

The server is configured as a replica of a primary that does not exist, because replicas do not delete what expires. What it
loaded therefore stays exactly as it is while it is read.
"""

import contextlib
import io
import secrets
import tarfile
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field, replace
from typing import Any, TypeVar

import docker
import redis
from docker.errors import DockerException, ImageNotFound, NotFound
from docker.models.containers import Container
from docker.types import LogConfig

from topologies.data.scratch_content import (
    AOF_FOLDER,
    AOF_MANIFEST,
    SNAPSHOT,
    USER_ID,
    Content,
    FilesOnVolume,
    SnapshotFile,
    pack_folder,
)
from topologies.data.scratch_log import explain_exit, require_no_failed_commands
from topologies.errors import Unreachable
from topologies.hosts import owned_objects
from topologies.hosts.docker_client import docker_client
from topologies.servers.connect import is_redis_at, open_client
from topologies.servers.node_connections import Refused
from topologies.servers.timeouts import Timeouts
from topologies.spec.host_names import LOCAL_HOST
from topologies.stack.inventory import DEFAULT_DATABASES
from topologies.stack.runs import is_dead

T = TypeVar("T")

SOURCE = "redis-topologies.scratch.source"
"""Label: which snapshot a scratch server holds."""
FOLDER, SETTINGS = "scratch", "server.conf"
VOLUME_FOLDER = "/files"
INCREMENTS = "increments.manifest"
"""A manifest of the increments alone."""
PORT = 6379
NO_PRIMARY = "127.0.0.1 0"
"""Nothing can listen on port 0, so this primary is never found."""
START_SECONDS = 30.0
COMMAND_SECONDS = 60.0
DUMP_SECONDS = 600.0
"""DUMP takes longer than in proportion: 40 s for a key of 300 MB on a busy machine."""
POLL_SECONDS = 0.05
DIRECT_SECONDS = 0.5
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

    def client(self, seconds: float = COMMAND_SECONDS) -> redis.Redis:
        """A client without retries whose replies are bytes."""
        return open_client((self.host, self.port), None, self._password, Timeouts(2.0, seconds), protocol=2)

    def connect(self, seconds: float = COMMAND_SECONDS) -> "ScratchConnection":
        """A connection of its own; close it."""
        return ScratchConnection(self.client(seconds), self.name, self.notes_database)

    def ask_once(self, question: "Callable[[ScratchConnection], T]") -> "T":
        """The answer to `question` on a connection of its own."""
        connection = self.connect()
        try:
            return question(connection)
        finally:
            connection.close()


class ScratchConnection:
    """One connection to a scratch server. Its errors are ToolkitErrors."""

    def __init__(self, client: redis.Redis, name: str, notes_database: int) -> None:
        self._client, self._name = client, name
        self.notes_database = notes_database
        try:
            self._connection: Any = client.connection_pool.get_connection()
        except redis.RedisError as error:
            raise self._unreachable(error) from None

    def ask(self, *command: str | bytes | int) -> Any:
        """The reply; raises Refused with the server's own error, Unreachable when it is gone."""
        self.send(*command)
        return self.receive()

    def send(self, *command: str | bytes | int) -> None:
        """Send a command whose reply is received later, after those to earlier ones; raises Unreachable."""
        try:
            self._connection.send_command(*command)
        except redis.RedisError as error:
            raise self._unreachable(error) from None

    def receive(self) -> Any:
        """The next reply; raises as `ask` does."""
        try:
            return self._connection.read_response()
        except redis.exceptions.ResponseError as error:
            raise Refused(str(error)) from None
        except redis.RedisError as error:
            raise self._unreachable(error) from None

    def ask_all(self, commands: Sequence[Sequence[str | bytes | int]]) -> list[Any]:
        """The replies to commands that are sent at once; raises the first error when all have come."""
        try:
            self._connection.send_packed_command(self._connection.pack_commands(commands))
        except redis.RedisError as error:
            raise self._unreachable(error) from None
        replies, problem = [], None
        for _ in commands:
            try:
                replies.append(self.receive())
            except Refused as error:
                problem = problem or error
        if problem is not None:
            raise problem
        return replies

    def skip(self, replies: int) -> None:
        """Receive replies that nobody needs any more; raises nothing."""
        with contextlib.suppress(Unreachable):
            for _ in range(replies):
                with contextlib.suppress(Refused):
                    self.receive()

    def close(self) -> None:
        self._client.close()

    def _unreachable(self, error: redis.RedisError) -> Unreachable:
        return Unreachable(f"{self._name} does not answer: {error}")


@contextmanager
def scratch_server(
    stack: str, purpose: str, image: str, content: Content | None = None, report: Callable[[str], None] = lambda _: None
) -> Iterator[ScratchServer]:
    """A running scratch server that has loaded `content`; removed at the end.

    It works for `stack`; `purpose` becomes a part of its name. A server that a killed run left behind is used again when it holds
    the same content, else removed. Raises InvalidInput when the server cannot load all of the content, Unreachable when
    there is no engine or no image.
    """
    kind = f"scratch server {purpose}"
    engine = docker_client(LOCAL_HOST)
    try:
        container = _find_left_behind(engine, kind, stack, content)
        if container is None:
            owned_objects.remove_abandoned(engine, kind, stack)
            container = _create(engine, stack, purpose, image, content, owned_objects.labels(kind, stack))
    except ImageNotFound:
        engine.close()
        raise Unreachable(f"there is no image {image} to load a snapshot with; run `make images`") from None
    except DockerException as error:
        engine.close()
        raise Unreachable(f"no scratch server can be made: {error}") from None
    try:
        if container.status == "running":
            report("found loaded already")
            settings = _read_settings(container)
        else:
            settings = _settings(secrets.token_urlsafe(24), content)
            text = "".join(f"{name} {value}\n" for name, value in settings.items())
            container.put_archive("/", pack_folder(FOLDER, SETTINGS, text.encode(), content))
            container.start()
        server = _await_loaded(container, settings, content, report)
        if content is not None:
            require_no_failed_commands(container, content)
        yield server
    finally:
        with contextlib.suppress(DockerException):
            container.remove(force=True, v=True)
        engine.close()


def _create(
    engine: docker.DockerClient, stack: str, purpose: str, image: str, content: Content | None, labels: dict[str, str]
) -> Container:
    volumes = {content.volume: {"bind": VOLUME_FOLDER, "mode": "rw"}} if isinstance(content, FilesOnVolume) else {}
    return engine.containers.create(
        image,
        ["-ec", _script(content)],
        entrypoint="sh",
        name=f"redis-{stack}-scratch-{purpose}-{secrets.token_hex(4)}",
        user=f"{USER_ID}:{USER_ID}",
        labels={**labels, SOURCE: content.source if content else ""},
        volumes=volumes,
        ports={f"{PORT}/tcp": ("127.0.0.1", 0)},
        oom_score_adj=FIRST_TO_BE_KILLED,
        cap_drop=["ALL"],
        security_opt=["no-new-privileges"],
        init=True,
        log_config=LogConfig(type="json-file"),  # the engine's default may be one that cannot be read
    )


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


def _script(content: Content | None) -> str:
    """What the container runs: it cuts append-only files, and becomes the server.

    The base is left to the server, because valkey-check-aof 9.1 takes every base of Valkey 9.1 for damaged.
    """
    cut = ""
    if isinstance(content, FilesOnVolume) and content.append_only_folder:
        folder = f"{VOLUME_FOLDER}/{content.folder}/{content.append_only_folder}"
        check = "$(command -v redis-check-aof || command -v valkey-check-aof)"
        cut = (
            f"grep ' type i$' {folder}/{AOF_MANIFEST} > {folder}/{INCREMENTS}\n"
            f"{check} --truncate-to-timestamp {content.cut_at} {folder}/{INCREMENTS}\n"
        )
    return f"{cut}exec $(command -v redis-server || command -v valkey-server) /{FOLDER}/{SETTINGS}"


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
        "replicaof": NO_PRIMARY,
        "replica-read-only": "no",
    }
    if isinstance(content, FilesOnVolume):
        settings["dir"] = f"{VOLUME_FOLDER}/{content.folder}"
        if content.append_only_folder:
            settings |= {"appendonly": "yes", "appenddirname": content.append_only_folder}
    elif isinstance(content, SnapshotFile):
        settings |= {"appendonly": "yes", "appenddirname": AOF_FOLDER, "aof-load-truncated": "no"}
    return settings


def _await_loaded(
    container: Container, settings: Mapping[str, str], content: Content | None, report: Callable[[str], None]
) -> ScratchServer:
    """Wait until the server has loaded its content and answers."""
    deadline = time.monotonic() + START_SECONDS
    problem = "it has not answered yet"
    server: ScratchServer | None = None
    while True:
        container.reload()
        if container.status == "exited":
            raise explain_exit(container, content)
        binding = (container.attrs["NetworkSettings"]["Ports"] or {}).get(f"{PORT}/tcp")
        if binding and server is None:
            port, notes_database = int(binding[0]["HostPort"]), int(settings["databases"]) - 1
            server = ScratchServer(str(container.name), "127.0.0.1", port, notes_database, settings["requirepass"])
        if server is not None:
            try:
                with server.client(2.0) as client:
                    info: Any = client.info("persistence")
                if not info["loading"]:
                    return _by_shortest_way(server, container.attrs["NetworkSettings"]["Networks"])
                deadline = max(deadline, time.monotonic() + START_SECONDS)  # it makes progress
                problem = f"loading, {info.get('loading_loaded_perc', '?')} % done"
                report(problem)
            except redis.RedisError as error:
                problem = str(error)
        if time.monotonic() > deadline:
            raise Unreachable(f"scratch server {container.name} is not ready after {START_SECONDS:g} s: {problem}")
        time.sleep(POLL_SECONDS)


def _by_shortest_way(server: ScratchServer, networks: Mapping[str, Mapping[str, Any]]) -> ScratchServer:
    """The same server at its own address, where this machine reaches that. A port that Docker publishes is served by a proxy,
    which takes as much processor time as the server."""
    for network in networks.values():
        if not is_redis_at((network["IPAddress"], PORT), DIRECT_SECONDS):
            continue
        direct = replace(server, host=network["IPAddress"], port=PORT)
        try:
            with direct.client(DIRECT_SECONDS) as client:
                client.ping()  # the password shows that it is the same server
        except redis.RedisError:
            continue
        return direct
    return server
