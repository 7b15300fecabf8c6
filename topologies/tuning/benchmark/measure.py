"""Runs a benchmark on a healthy stack: clients in its network, which send every request to the primary that has the key."""

import contextlib
from collections.abc import Callable

from topologies.docker.containers import owned_objects
from topologies.drills.faults.containers import PURPOSE, StackContainers
from topologies.drills.load.client_containers import MAIN_OCTET, client_container
from topologies.drills.load.launcher import ClientProcess, start_process
from topologies.drills.load.load_plan import Load, client_settings
from topologies.drills.lock import load_lock
from topologies.drills.steady_state import require_steady
from topologies.errors import UsageError
from topologies.stack.inventory import Access
from topologies.tuning.benchmark.keys import by_primary, new_names, remove_keys, require_room
from topologies.tuning.benchmark.result import LoadSettings, Result, Round
from topologies.util.histogram import added, percentile
from topologies.util.interruption import uninterrupted

AGENT = "topologies.tuning.benchmark.load_agent"
WARM_UP_SECONDS = 2.0
FILL_SECONDS = 120.0
PATIENCE_SECONDS = 40.0
"""Extra time for a process to answer; longer than the timeout of a request."""


def run(access: Access, load: LoadSettings, rounds: int, report: Callable[[Round], object]) -> Result:
    """Fill the keys, warm up, and measure `rounds` times; `report` gets each round. No drill can run at the same time.

    Raises CheckFailed when the stack is not healthy, UsageError when the keys do not fit, Busy while a drill runs.
    """
    inventory = access.inventory
    containers = StackContainers(inventory)
    observation = require_steady(access)
    names = new_names(load.keys)
    keys = by_primary(names, observation, inventory)
    require_room(keys, load, observation, inventory)
    if load.connections < load.processes * len(keys):
        raise UsageError(
            f"--clients is {load.connections}, but {load.processes} processes need one for each of {len(keys)} primaries; "
            f"use at least {load.processes * len(keys)}"
        )
    client = client_settings(access, Load(), "benchmark", {})
    settings = {
        "username": client.username,
        "password": client.password,
        "ca": client.ca,
        "addresses": {node.name: (node.host, node.port) for node in client.nodes},
        "keys": keys,
        "connections": load.connections // load.processes,
        "rate": load.rate / load.processes,
        "read_share": load.read_share,
        "value_bytes": load.value_bytes,
    }
    with load_lock(containers, "a benchmark"), contextlib.ExitStack() as started:
        started.callback(_clean_up, access, containers, names)
        container = client_container(inventory, "load", MAIN_OCTET)
        processes: list[ClientProcess] = []
        for number in range(load.processes):
            place = container if number == 0 else container.once_started
            process = start_process({**settings, "seed": number}, lambda _line: None, place, AGENT, "the load")
            processes.append(started.enter_context(process))
        processes[0].ask("fill", within=FILL_SECONDS)
        _measure(processes, WARM_UP_SECONDS)
        errors: dict[str, int] = {}
        measured = []
        for _ in range(rounds):
            one, refused = _measure(processes, load.seconds)
            measured.append(one)
            report(one)
            errors = {name: errors.get(name, 0) + refused.get(name, 0) for name in {*errors, *refused}}
    engine = f"{inventory.engine.name} {inventory.engine.version}"
    return Result(inventory.stack, inventory.topology, engine, load, tuple(measured), errors)


def _clean_up(access: Access, containers: StackContainers, names: list[str]) -> None:
    """The clients go first, so that none writes a key again."""
    with uninterrupted():
        try:
            owned_objects.remove_own(containers.client, PURPOSE, access.inventory.stack)
        finally:
            remove_keys(access, names)


def _measure(processes: list[ClientProcess], seconds: float) -> tuple[Round, dict[str, int]]:
    """One measurement with all processes at the same time."""
    for process in processes:
        process.send(f'{{"do": "measure", "seconds": {seconds}}}'.encode())
    answers = [process.wait_answer(seconds + PATIENCE_SECONDS) for process in processes]
    latency = added(answer[kind] for answer in answers for kind in ("reads", "writes"))
    refused: dict[str, int] = {}
    for answer in answers:
        for name, count in answer["errors"].items():
            refused[name] = refused.get(name, 0) + count
    p50, p99, p999 = (round(percentile(latency, part) * 1000, 4) for part in (0.5, 0.99, 0.999))
    rate = sum(latency.values()) / max(answer["seconds"] for answer in answers)
    load = max(answer["cpu_seconds"] / answer["seconds"] for answer in answers)
    return Round(round(rate, 1), p50, p99, p999, round(load, 3)), refused
