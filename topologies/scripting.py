"""Deployed stacks and external Redis servers for users' scripts. Import these names from `topologies`."""

import logging
import os
import secrets
import time
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import closing, contextmanager
from datetime import datetime
from functools import partial
from pathlib import Path
from typing import Any, Literal, cast
from urllib.parse import unquote, urlsplit

from redis import Redis, RedisCluster

from topologies.docker.engine.docker_context import use_docker_context
from topologies.docker.network.direct_addresses import fastest_connection
from topologies.drills.load.load_plan import Load, required_acks
from topologies.drills.script.fault_methods import FaultMethods
from topologies.drills.script.request import ScriptRequest
from topologies.drills.script.result import DrillReport, ScriptedDrill, report_of
from topologies.errors import UsageError
from topologies.plan.outputs import with_primary
from topologies.servers.application_client import application_client
from topologies.servers.first_contact import first_contact
from topologies.stack.connection_types import Connection
from topologies.stack.connection_variables import url_of
from topologies.stack.find_project import ProjectOptions, find_project
from topologies.stack.stack import Stack
from topologies.util.interruption import termination_as_interrupt
lazy from topologies.backup.export import BackupExport, export_backup
lazy from topologies.backup.job.protocol import ListRehearsals
lazy from topologies.backup.job.run_job import JobContainer, run_job
lazy from topologies.backup.reading_server import reading_server
lazy from topologies.backup.rehearsal_result import Rehearsal, rehearsal_of
lazy from topologies.backup.restore.rehearsal import RehearsalFailed, rehearse
lazy from topologies.backup.restore.report import RestoreReport, restore_report
lazy from topologies.backup.restore.request import RestoreRequest
lazy from topologies.backup.restore.run_restore import run_restore
lazy from topologies.backup.stack_backups import StackBackups
lazy from topologies.backup.stored_data import second_of
lazy from topologies.data.copy.key_filter import KeyFilter
lazy from topologies.docker.engine.engine_affinity import on_its_engine
lazy from topologies.drills import run_drills, runner
lazy from topologies.drills.drill_file import drill_named
lazy from topologies.drills.external.address import Address
lazy from topologies.drills.external.external_redis import ExternalRedis
lazy from topologies.drills.report.rehearsal import with_report
lazy from topologies.drills.script.active_faults import ActiveFaults
lazy from topologies.drills.script.stack_script import reserved_for_script, script_on_stack
lazy from topologies.drills.user_command import UserCommand, connection_now
lazy from topologies.drills.workloads.registry import choose_workloads
lazy from topologies.migration.source import SourceAddress
lazy from topologies.migration.source_login import SENTINEL_PASSWORD, SENTINEL_USER, LoginFiles, read_login
lazy from topologies.provision.lifecycle.confirmation import require_meant

__all__ = ["DeployedStack", "DrillReport", "ScriptedDrill", "open_redis", "open_stack"]

log = logging.getLogger(__name__)


class DeployedStack(FaultMethods):
    """A stack that is up, as `open_stack` returns it, with all [faults](#faults).

    Open it again after another process has changed it.
    """

    def __init__(self, stack: Stack) -> None:
        self._stack = stack
        self._script_faults: ActiveFaults | None = None
        self.name: str = stack.name
        self.topology: str = stack.access().inventory.topology

    def __repr__(self) -> str:
        return f"<DeployedStack {self.name}: {self.topology}>"

    @property
    def connection(self) -> Connection:
        """The stack output `connection`, with the password."""
        return cast(Connection, self._stack.connection())

    @property
    def url(self) -> str:
        """The URL for applications on this machine, with the password. It bypasses `docker-proxy` where it can."""
        connection, access = self._stack.connection(), self._stack.access()
        if self.topology == "cluster" and (name := first_contact(access)):
            connection = with_primary(connection, access.inventory, name)
        return url_of(fastest_connection(connection, access.inventory), "host")

    def client(self, user: str = "app", **options: Any) -> Redis | RedisCluster:
        """A redis-py client for this topology; `options` go to redis-py."""
        return application_client(self._stack.access(), user, **options)

    def drill(
        self,
        name: str | Path,
        *,
        report: str | Path | None = None,
        repeat: int = 1,
        seed: int | None = None,
        rate: float = Load.rate,
        clients: int = Load.clients,
        mode: Literal["plain", "wait", "waitaof"] = "plain",
        workloads: Sequence[str] = (),
        with_command: str | None = None,
        up: bool = True,
        progress: Callable[[str], None] | None = None,
    ) -> DrillReport:
        """Break the stack under load, heal it, and write a report. The arguments are those of `drill run`.

        `name` is a drill of the catalogue, or a file. `with_command` is `--with`.
        A missed objective is a result; a drill that cannot start raises ToolkitError. Ctrl-C and SIGTERM heal the stack, and
        then raise KeyboardInterrupt. `progress` gets a line for each step.
        """
        # These are slow to import, and many scripts only need a client.
        if repeat < 1 or clients < 1 or rate < 0:
            raise UsageError(f"{repeat=}, {clients=}, {rate=}: repeat and clients must be at least 1, and rate at least 0")
        if mode not in ("plain", "wait", "waitaof"):
            raise UsageError(f"there is no mode {mode!r}; use plain, wait or waitaof")
        use_docker_context()
        drill = drill_named(name)
        access = on_its_engine(self._stack).access()
        names = workloads if isinstance(workloads, str) else ",".join(workloads)
        chosen, notes = choose_workloads(names, access.inventory) if names else ((), ())
        request = runner.DrillRequest(
            drill=drill,
            directory=Path(report or f"reports/{self.name}-{drill.name}").absolute(),
            load=Load(clients=clients, rate=rate, mode=mode, acks=required_acks(mode, None, access.inventory.replicas)),
            repetitions=repeat,
            seed=secrets.randbits(31) if seed is None else seed,
            check_roles=up,
            workloads=chosen,
            notes=notes,
            command=UserCommand(with_command, connection_now(self._stack.connection(), access)) if with_command else None,
        )
        with termination_as_interrupt():
            journal = run_drills.run_drill(access, request, progress or log.info)
        if journal.interrupted:
            raise KeyboardInterrupt
        if drill.traits.needs_pulumi:  # it may have updated the stack
            self._stack.home.forget()
        return report_of(journal, request.directory)

    def restore(
        self,
        backup: str = "latest",
        *,
        at: str | int | datetime | None = None,
        owner: str | None = None,
        into: str | None = None,
        shards: int | None = None,
        match: str | bytes | Iterable[str | bytes] = (),
        exclude: str | bytes | Iterable[str | bytes] = (),
        merge: bool = False,
        dry_run: bool = False,
        accept_loss: bool = False,
        rebuild: bool = False,
        shard: int | None = None,
        open_early: bool = False,
        compare_digest: bool = False,
        progress: Callable[[str], None] | None = None,
    ) -> RestoreReport:
        """Restore a backup of this stack, or some of its keys. The arguments are those of [`restore`](guide/restore.md).

        It asks no question before it replaces data. A time without a zone is in UTC. `progress` gets a line for each step.
        """
        request = RestoreRequest(
            backup=backup,
            at=None if at is None else second_of(at),
            owner=owner,
            into=into,
            shards=shards,
            key_filter=KeyFilter.of(match, exclude),
            merge=merge,
            dry_run=dry_run,
            accept_loss=accept_loss,
            rebuild=rebuild,
            shard=shard,
            open_early=open_early,
            compare_digest=compare_digest,
        )
        with termination_as_interrupt():
            restored = run_restore(
                self._stack, self._backups(), request, progress or log.info, confirm=lambda target, _: require_meant(target)
            )
        restored.require_proof()
        return restore_report(restored)

    @contextmanager
    def read_backup(
        self,
        backup: str | None = None,
        *,
        at: str | int | datetime | None = None,
        owner: str | None = None,
        progress: Callable[[str], None] | None = None,
        **options: Any,
    ) -> Iterator[Redis]:
        """A client of a temporary, read-only server with all keys of a backup, or of the second `at`, as in `cli --backup`.

        The default is the latest backup. `options` go to redis-py. The server is removed when the `with` block ends.
        """
        reading = reading_server(self._backups(), progress or log.info, backup=backup, at=at, owner=owner)
        with reading as server, server.client(**options) as client:
            yield client

    def export_backup(
        self, folder: str | Path, backup: str = "latest", *, digest: bool = True, progress: Callable[[str], None] | None = None
    ) -> BackupExport:
        """Write a backup as plain RDB files, one for each shard, and check them. The arguments are those of `backup export`."""
        with termination_as_interrupt():
            return export_backup(self._backups(), backup, Path(folder), progress or log.info, loads_data=digest)

    def rehearse_backup(
        self, backup: str = "latest", *, report: str | Path | None = None, progress: Callable[[str], None] | None = None
    ) -> Rehearsal:
        """Restore a backup into a temporary stack, as `backup rehearse` does. `report` is a folder for HTML and JUnit.

        A failed rehearsal is a result; one that cannot start raises ToolkitError.
        """
        run = partial(rehearse, self._backups(), self._stack.access().inventory.spec, backup, progress or log.info)
        try:
            with termination_as_interrupt():
                outcome = with_report(run, None if report is None else Path(report)) | {"state": "passed"}
        except RehearsalFailed as error:
            outcome = error.outcome | {"state": "failed"}
        return rehearsal_of(outcome | {"at": time.time()})

    def rehearsals(self) -> list[Rehearsal]:
        """The last rehearsal of each backup that has had one, the newest last."""
        with closing(JobContainer()) as job:
            return run_job(self._backups(), ListRehearsals(), log.info, container=job)

    def _backups(self) -> StackBackups:
        use_docker_context()
        access = on_its_engine(self._stack).access()
        return StackBackups(self.name, access.inventory.declared.backup, access)

    def primary(self, key: str | bytes | None = None) -> str:
        faults = self._script_faults or ActiveFaults(self._stack.access())
        return faults.choose("primary", key)[0].name

    @property
    def _faults(self) -> ActiveFaults:
        if self._script_faults is None:
            raise UsageError(
                f"nothing would heal a fault of stack {self.name} if this program ended; "
                "inject it inside `with stack.under_load():`"
            )
        return self._script_faults

    @contextmanager
    def _run_script(self, request: ScriptRequest) -> Iterator[ScriptedDrill]:
        use_docker_context()
        with reserved_for_script(on_its_engine(self._stack).access(), request.name):
            access = self._stack.access()  # the previous holder of the lock may have changed the stack
            self._script_faults = ActiveFaults(access, protects_data=True)
            try:
                with script_on_stack(access, self._script_faults, request) as drill:
                    yield drill
            finally:
                self._script_faults = None


def open_stack(
    name: str | None = None,
    *,
    project: str | Path | None = None,
    pulumi_stack: str | None = None,
    outputs: str | Path | None = None,
) -> DeployedStack:
    """Find a stack as `--stack`, `--project`, `--pulumi-stack` and `--outputs` do. Raises ToolkitError if it is not up."""
    options = ProjectOptions(str(project) if project else None, pulumi_stack, str(outputs) if outputs else None)
    return DeployedStack(find_project(name, options).stack(name))


def open_redis(
    url: str,
    *,
    password: str | None = None,
    ca: str | Path | None = None,
    cert: str | Path | None = None,
    key: str | Path | None = None,
    check_hostname: bool = True,
) -> ExternalRedis:
    """Name any Redis for a drill, as `drill against` does: `redis://USER@HOST:PORT`, or `rediss://` for TLS.

    The password may also be in the URL or in REDIS_SOURCE_PASSWORD, and the login of sentinels in REDIS_SENTINEL_USER and
    REDIS_SENTINEL_PASSWORD. `ca`, `cert` and `key` are PEM files. With `check_hostname=False`, any certificate of your own `ca`
    is accepted. Nothing connects before the drill begins.
    """
    parts = urlsplit(url if "://" in url else f"redis://{url}")
    if parts.password is not None:
        password = password or unquote(parts.password)
        url = parts._replace(netloc=f"{parts.username}@{parts.netloc.rpartition('@')[2]}").geturl()
    ca_file, cert_file, key_file = (Path(file) if file else None for file in (ca, cert, key))
    files = LoginFiles(None, ca_file, cert_file, key_file, checks_hostname=check_hostname)
    return ExternalRedis(read_address(url, files, password))


def read_address(url: str, files: LoginFiles, password: str | None = None) -> Address:
    """Read an address and its login as `migrate --from` does. Raises UsageError or InvalidInput."""
    named = SourceAddress.parse(url)
    login = read_login(named, files)
    if files.authority and not named.is_encrypted:
        raise UsageError("a CA is for a server with TLS; begin the address with rediss://")
    return Address(
        host=named.host,
        port=named.port,
        path=named.service,
        user=login.user,
        password=password or login.password,
        sentinel_user=os.environ.get(SENTINEL_USER, ""),
        sentinel_password=os.environ.get(SENTINEL_PASSWORD, ""),
        ca=login.ca,
        certificate=login.certificate,
        is_private_ca=login.is_private_ca,
        checks_hostname=login.checks_hostname,
    )
