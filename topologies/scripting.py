"""A deployed stack for users' scripts. Import these names from `topologies`."""

import logging
import secrets
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime
from pathlib import Path
from typing import Any, Literal, cast

from redis import Redis, RedisCluster

from topologies.docker.engine.docker_context import use_docker_context
from topologies.docker.network.direct_addresses import fastest_connection
from topologies.drills.events import Fault, Phase, Start
from topologies.drills.history import read_history
from topologies.drills.load.load_plan import Load, required_acks
from topologies.errors import ExitCode, UsageError
from topologies.plan.outputs import with_primary
from topologies.servers.application_client import application_client
from topologies.servers.first_contact import first_contact
from topologies.stack.connection_types import Connection
from topologies.stack.connection_variables import url_of
from topologies.stack.find_project import ProjectOptions, find_project
from topologies.stack.stack import Stack
from topologies.util.interruption import termination_as_interrupt

log = logging.getLogger(__name__)


@dataclass(frozen=True)
class DrillReport:
    """What a drill found."""

    result: Literal["met", "missed", "unknown", "broken", "interrupted"]
    """Only `met` is a pass. `unknown`: the drill could not tell; `broken`: the drill itself failed."""
    summary: str
    exit_code: ExitCode
    figures: Mapping[str, tuple[float, ...]]
    """The values of all repetitions, by the names that `drill run` prints. A figure that was not measured is missing."""
    directory: Path
    """The folder with `report.html` and the other files of the report."""

    def fault_windows(self) -> list[tuple[float, float]]:
        """The Unix times at which each fault began and was healed, to compare with your own measurements."""
        origin, began, windows = 0.0, 0.0, []
        for event in read_history(self.directory / "history.jsonl"):
            if isinstance(event, Start):
                origin = datetime.fromisoformat(event.wall).timestamp()
            elif isinstance(event, Phase) and event.name == "fault":
                began = origin + event.at / 1e9
            elif isinstance(event, Fault) and event.stage == "heal":
                windows.append((began, origin + event.until / 1e9))
        return windows


class DeployedStack:
    """A stack that is up, as `open_stack` returns it. Open it again after another process has changed it."""

    def __init__(self, stack: Stack) -> None:
        self._stack = stack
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
        name: str,
        *,
        report: str | Path | None = None,
        repeat: int = 1,
        seed: int | None = None,
        rate: float = Load.rate,
        clients: int = Load.clients,
        mode: Literal["plain", "wait", "waitaof"] = "plain",
        workloads: Sequence[str] = (),
        up: bool = True,
        progress: Callable[[str], None] | None = None,
    ) -> DrillReport:
        """Break the stack under load, heal it, and write a report. The arguments are the options of `drill run`.

        A missed objective is a result; a drill that cannot start raises ToolkitError. Ctrl-C and SIGTERM heal the stack, and
        then raise KeyboardInterrupt. `progress` gets a line for each step.
        """
        # These are slow to import, and many scripts only need a client.
        from topologies.docker.engine.engine_affinity import on_its_engine  # noqa: PLC0415
        from topologies.drills import definition, run_drills, runner  # noqa: PLC0415
        from topologies.drills.workloads.registry import choose_workloads  # noqa: PLC0415

        if repeat < 1 or clients < 1 or rate < 0:
            raise UsageError(f"{repeat=}, {clients=}, {rate=}: repeat and clients must be at least 1, and rate at least 0")
        if mode not in ("plain", "wait", "waitaof"):
            raise UsageError(f"there is no mode {mode!r}; use plain, wait or waitaof")
        use_docker_context()
        drill, access = definition.find(name), on_its_engine(self._stack).access()
        names = workloads if isinstance(workloads, str) else ",".join(workloads)
        chosen, notes = choose_workloads(names, access.inventory) if names else ((), ())
        request = runner.DrillRequest(
            drill=drill,
            directory=Path(report or f"reports/{self.name}-{name}").absolute(),
            load=Load(clients=clients, rate=rate, mode=mode, acks=required_acks(mode, None, access.inventory.replicas)),
            repetitions=repeat,
            seed=secrets.randbits(31) if seed is None else seed,
            check_roles=up,
            workloads=chosen,
            notes=notes,
        )
        with termination_as_interrupt():
            journal = run_drills.run_drill(access, request, progress or log.info)
        if journal.interrupted:
            raise KeyboardInterrupt
        if drill.traits.changes_logins:
            self._stack.reread()
        figures = {figure.name: figure.values for figure in journal.figures}
        return DrillReport(journal.result, journal.summary, journal.exit_code, figures, request.directory)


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
