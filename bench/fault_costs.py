"""What three faults cost on plain servers and on our stacks, all measured by the code of `drill against`.

usage: python -m bench.fault_costs [--rounds N] [--together]
"""

import shlex
import statistics
import tempfile
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from typing import Annotated

import typer

from bench.crash_targets import SERVICE, Target, our_stack, plain_servers
from bench.failover import await_replicas
from topologies import DrillReport, ExternalRedis, open_redis
from topologies.commands._command import run
from topologies.drills.faults.process import FIND_SERVER
from topologies.errors import Undetermined
from topologies.operations.switchover import switchover
from topologies.spec.ports_and_subnets import SENTINEL_PORT

ADDRESS_INDEX = {"sentinel": 59, "cluster": 60}
RATE, CLIENTS = 300, 6
PAUSE_SECONDS = 6.0
ELECTION_SECONDS = 21.0
"""A cluster remembers an election for four node timeouts, and a dead process gets no fast failover within that time."""


@dataclass(frozen=True)
class Setup:
    name: str
    target: Target

    def open(self) -> ExternalRedis:
        target = self.target
        user = "admin@" if target.password else ""
        port = f":{SENTINEL_PORT}" if target.topology == "sentinel" else ""
        return open_redis(f"redis://{user}{target.guide}{port}", password=target.password)


def planned_failover(target: Target, _redis: ExternalRedis) -> None:
    """Each side's own command for it."""
    if target.access is not None:
        switchover(target.access, shard=1)
    elif target.topology == "sentinel":
        with target.connect(target.guide, SENTINEL_PORT) as sentinel:
            sentinel.execute_command("SENTINEL", "FAILOVER", SERVICE)
    else:
        with target.connect(target.primary()) as primary:
            replica = primary.info("replication")["slave0"]["ip"]
        with target.connect(replica) as client:
            client.execute_command("CLUSTER", "FAILOVER")


def dead_process(target: Target, redis: ExternalRedis) -> None:
    """The container ends with its server, and takes the shell with it. The restart policy starts it again."""
    script = shlex.quote(f"kill -KILL $({FIND_SERVER})")
    redis.inject(f"docker exec {target.containers[target.primary()]} sh -c {script} || true")


def killed_container(target: Target, redis: ExternalRedis) -> None:
    """The address of a killed container is silent, like that of a machine without power."""
    container = target.containers[target.primary()]
    redis.inject(f"docker kill {container}", heal=f"docker start {container}")


FAULTS: dict[str, Callable[[Target, ExternalRedis], None]] = {
    "planned failover": planned_failover,
    "dead process": dead_process,
    "killed container": killed_container,
}


@contextmanager
def setups() -> Iterator[list[Setup]]:
    """All have the same image, default timeouts and an append-only file. Plain servers start first, for their fixed subnets."""
    with ExitStack() as held:
        found = []
        for topology, index in ADDRESS_INDEX.items():
            servers = plain_servers({"topology": topology, "engine": {"version": "8.8"}}, name="bench-costs", address_index=index)
            found.append(Setup(f"plain {topology}", held.enter_context(servers)))
        for topology in ADDRESS_INDEX:
            stack = our_stack({"topology": topology, "engine": {"version": "8.8"}})
            found.append(Setup(f"our {topology}", held.enter_context(stack)))
        yield found


def measure(setup: Setup, rounds: int) -> dict[str, list[DrillReport]]:
    reports: dict[str, list[DrillReport]] = {name: [] for name in FAULTS}
    redis = setup.open()
    for _ in range(rounds):
        for name, fault in FAULTS.items():
            await_replicas(setup.target)
            needs_quiet_cluster = fault is dead_process and setup.target.topology == "cluster"
            time.sleep(ELECTION_SECONDS if needs_quiet_cluster else PAUSE_SECONDS)
            with tempfile.TemporaryDirectory() as folder, redis.under_load(report=folder, rate=RATE, clients=CLIENTS) as drill:
                fault(setup.target, redis)
            print(f"{setup.name}, {name}: {drill.report.summary}", flush=True)
            if drill.report.result == "met":
                reports[name].append(drill.report)
    return reports


def cell(reports: list[DrillReport], figure: str, digits: int) -> str:
    values = [report.figures[figure][0] for report in reports]
    return f"{statistics.median(values):,.{digits}f} ({min(values):,.{digits}f} to {max(values):,.{digits}f})"


def main(
    rounds: Annotated[int, typer.Option(min=1, help="How often each fault is injected.")] = 3,
    together: Annotated[bool, typer.Option("--together", help="Drill the four setups at the same time.")] = False,
) -> None:
    """Print a table of the median, the least and the greatest value. A run that proves nothing is left out."""
    with setups() as found, ThreadPoolExecutor(len(found) if together else 1) as pool:
        results = list(pool.map(lambda setup: measure(setup, rounds), found))
    print("| fault | servers | runs | downtime in seconds | acknowledged writes lost |\n|---|---|---|---|---|")
    for name in FAULTS:
        for setup, result in zip(found, results, strict=True):
            reports = result[name]
            if not reports:
                raise Undetermined(f"no run of {name} on {setup.name} gave a result")
            print(
                f"| {name} | {setup.name} | {len(reports)} | {cell(reports, 'writes refused', 2)} | {cell(reports, 'lost', 0)} |"
            )


if __name__ == "__main__":
    run(main)
