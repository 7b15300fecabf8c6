"""A temporary, read-only server with all keys of a backup or of a second of the archive, whatever the stack's shape.

A server accepts a snapshot in the place of any append-only file. So it loads all shards in one start, and no key is copied.
"""

import secrets
import shlex
import subprocess
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, closing, contextmanager
from dataclasses import dataclass, field, replace
from datetime import datetime
from typing import Any

import redis

from topologies.backup.reading_engine import reading_engine
from topologies.backup.repository.catalogue import LATEST
from topologies.backup.restore.expired_keys import expire_keys
from topologies.backup.restore.extract import READING
from topologies.backup.stack_backups import StackBackups
from topologies.backup.stored_data import second_of, stored_data
from topologies.data.scratch_content import AOF_FOLDER, AOF_MANIFEST, SNAPSHOT, FilesOnVolume
from topologies.data.scratch_server import (
    CONNECT_SECONDS,
    DUMP_SECONDS,
    KIND,
    NO_PRIMARY,
    VOLUME_FOLDER,
    ScratchServer,
    scratch_server,
)
from topologies.docker.containers import owned_objects
from topologies.docker.containers.container import ContainerDescription, Mount, run_container
from topologies.docker.engine.docker_cli import docker_command
from topologies.docker.engine.docker_client import docker_client
from topologies.errors import Unreachable, UsageError
from topologies.remedies import Remedy
from topologies.spec.host_names import LOCAL_HOST
from topologies.stack.inventory import TemporaryEngine
from topologies.util.plural import plural
from topologies.util.progress import Report

READER = "reader"
"""The user of a reading server. It cannot make the server writable."""
JOINED = "all"
FLUSH_FUNCTIONS = r"*2\r\n$8\r\nFUNCTION\r\n$5\r\nFLUSH\r\n"
"""For printf. Every shard has the function libraries, and a server refuses to load one twice."""


@dataclass(frozen=True)
class ReadingServer:
    """`host` and `port` lead there from this machine."""

    container: str
    host: str
    port: int
    password: str = field(repr=False)

    def client(self, **options: Any) -> redis.Redis:
        defaults: dict[str, Any] = {"socket_connect_timeout": CONNECT_SECONDS, "socket_timeout": DUMP_SECONDS}
        return redis.Redis(self.host, self.port, username=READER, password=self.password, **(defaults | options))


@contextmanager
def reading_server(
    backups: StackBackups,
    report: Report,
    *,
    backup: str | None = None,
    at: str | int | datetime | None = None,
    owner: str | None = None,
) -> Iterator[ReadingServer]:
    """Load a backup (default: the latest) or a second. The server is removed at the end, and stops if this process dies."""
    if at is not None and backup is not None:
        raise UsageError("--at does not go together with --backup")
    if at is None and owner is not None:
        raise UsageError("--owner chooses the archive for --at; add --at TIME, or leave --owner out")
    second = None if at is None else second_of(at)
    if second is not None and backups.access is None:
        raise Unreachable(f"stack {backups.stack} is not up, and its archive is read with its engine", Remedy.UP(backups.stack))
    with ExitStack() as held:
        data = held.enter_context(stored_data(backups, report, backup=backup or LATEST, at=second, owner=owner))
        if data.manifest:
            engine = reading_engine(backups, data.manifest, report)
        else:
            assert backups.access is not None  # noqa: S101 - checked above
            engine = backups.access.inventory.temporary_engine
        report(f"loading {data.name} into a temporary server")
        # A server that a killed run has left must not be used again: it may be changed, and it writes to another volume.
        shards = [replace(shard, source=f"{shard.volume}/{shard.folder}") for shard in data.contents]
        content = shards[0] if len(shards) == 1 else join_shards(backups.stack, engine, shards)
        scratch = held.enter_context(scratch_server(backups.stack, READING, engine, content))
        held.enter_context(_ending_with_this_process(scratch))
        report(f"{data.name}: {_drop_expired(scratch)}")
        yield _open_for_reading(scratch)


def join_shards(stack: str, engine: TemporaryEngine, shards: Sequence[FilesOnVolume]) -> FilesOnVolume:
    """Turn the files of all shards into one set of append-only files."""
    for shard in shards:
        if shard.append_only_folder:  # loaded apart, because a command such as FLUSHALL concerns only its own shard
            with scratch_server(stack, READING, engine, shard) as scratch, closing(scratch.connect(DUMP_SECONDS)) as session:
                session.ask("SAVE")
    volume = shards[0].volume
    description = ContainerDescription(
        image=engine.image,
        command=["sh", "-ec", joining_script(VOLUME_FOLDER, [shard.folder for shard in shards])],
        labels=owned_objects.labels(KIND.format(READING), stack),
        mounts=[Mount(volume, VOLUME_FOLDER, writable=True)],
    )
    with closing(docker_client(LOCAL_HOST)) as client:
        run_container(client, description)
    names = ", ".join(shard.name for shard in shards)
    databases = max(shard.databases for shard in shards)
    return FilesOnVolume(names, f"{volume}/{JOINED}", volume, JOINED, databases, AOF_FOLDER)


def joining_script(root: str, folders: Sequence[str]) -> str:
    """Shell commands that move the snapshots in `folders` into one folder of append-only files, with its manifest. Pure."""
    joined = shlex.quote(f"{root}/{JOINED}/{AOF_FOLDER}")
    lines = [f"mkdir -p {joined}", f"cd {joined}"]
    parts: list[str] = []
    for number, folder in enumerate(folders):
        if parts:
            parts.append(f"{number}.aof")
            lines.append(f"printf '{FLUSH_FUNCTIONS}' > {parts[-1]}")
        parts.append(f"{number}.rdb")
        lines.append(f"mv {shlex.quote(f'{root}/{folder}/{SNAPSHOT}')} {parts[-1]}")
    for sequence, part in enumerate(parts, start=1):
        kind = "b" if sequence == 1 else "i"
        lines.append(f"echo 'file {part} seq {sequence} type {kind}' >> {AOF_MANIFEST}")
    return "\n".join(lines)


@contextmanager
def _ending_with_this_process(scratch: ScratchServer) -> Iterator[None]:
    """Delete the loaded files, and stop the server once a pipe from this process closes, as it does after kill -9."""
    with closing(scratch.connect()) as session:
        session.ask("CONFIG", "SET", "appendonly", "no")
    script = f"rm -rf {VOLUME_FOLDER}/*; read -r _; kill 1"
    command = [*docker_command(LOCAL_HOST), "exec", "-i", scratch.name, "sh", "-c", script]
    silent = subprocess.DEVNULL
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=silent, stderr=silent, start_new_session=True) as watcher:
        try:
            yield
        finally:
            watcher.kill()


def _drop_expired(scratch: ScratchServer) -> str:
    """Delete the expired keys, which a replica would count but not show. Returns what is left, in words."""
    with scratch.client(DUMP_SECONDS) as client:  # one command at a time, so all use the same connection
        client.execute_command("REPLICAOF", "NO", "ONE")
        expired = expire_keys(client)
        client.execute_command("REPLICAOF", *NO_PRIMARY)
        keyspace: Any = client.info("keyspace")
    keys = plural(sum(counts["keys"] for counts in keyspace.values()), "key")
    return f"{keys} ({expired:,} more have expired)" if expired else keys


def _open_for_reading(scratch: ScratchServer) -> ReadingServer:
    password = secrets.token_urlsafe(24)
    with closing(scratch.connect()) as session:
        session.ask("CONFIG", "SET", "replica-read-only", "yes")
        session.ask("ACL", "SETUSER", READER, "on", f">{password}", "~*", "&*", "+@all", "-@admin")
    return ReadingServer(scratch.name, scratch.host, scratch.port, password)
