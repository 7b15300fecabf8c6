"""Planned operations raise no alert, on any topology, and a real fault during one does."""

import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from pathlib import Path
from typing import Any

import pytest
from docker.errors import APIError

from tests.conftest import FIGURE
from tests.live.faults import roles
from tests.live.harness import Stack, build_image, throw_away_stack
from tests.live.lifecycle import UP_SECONDS, Record
from tests.live.monitored import SCRAPE_SECONDS, SMALL, missing_nodes, query
from tests.waiting import wait_until
from topologies.drills.alerts import first_raised
from topologies.monitoring.alerts import RESTART_SECONDS

MONITORED = {**SMALL, "backup": {"schedule": "0 3 * * *"}}
SCALED = {"replication": {"replicas": "1"}, "sentinel": {"replicas": "1"}, "cluster": {"shards": "4"}}
"""The default is two replicas or three shards, and the stack goes back to it."""


def planned_operations(stack: Stack, topology: str) -> dict[str, Callable[[], Any]]:
    """What people do to a healthy stack."""

    def change(**settings: str) -> None:
        stack.configure(**settings)
        stack.up().ok()

    def scale() -> None:
        change(**SCALED[topology])
        for name in SCALED[topology]:
            del stack.settings[name]
        change()

    operations: dict[str, Callable[[], Any]] = {
        "another memory limit": lambda: change(**{"memory.maxmemory": "80mb"}),
        "rolling replacement": lambda: change(**{"limits.files": "19000"}),
        "backup": lambda: stack.script("backup", "create").ok(),
        "rotation": lambda: stack.script("rotate", "passwords", "--grace", "1s").ok(),
        "restore": lambda: stack.script("restore", "--accept-loss").ok(),
    }
    if topology in SCALED:
        operations["switchover"] = lambda: stack.script("switchover").ok()
        operations["scaling"] = scale
    return operations


@pytest.mark.full
@pytest.mark.parametrize("topology", ["cluster", "sentinel", "standalone"])
@pytest.mark.separate(seconds=240)
def test_planned_operations_raise_no_alert(
    topology: str, tmp_path: Path, pytestconfig: pytest.Config, record_property: Record
) -> None:
    build_image("monitoring")
    with throw_away_stack("silent", {**MONITORED, "topology": topology}, tmp_path, pytestconfig) as stack:
        began = time.time()

        def raised() -> set[str]:
            found = first_raised(stack.name, began, time.time())
            assert found is not None, "Prometheus does not answer"
            return set(found)

        def pending() -> str:
            return ", ".join(map(str, query(f'ALERTS{{stack="{stack.name}"}}')))

        stack.up().ok()
        for name, operate in planned_operations(stack, topology).items():
            started = time.monotonic()
            operate()
            record_property(FIGURE, f"{topology}: {name} {time.monotonic() - started:.0f} s")
            assert not raised(), name
        # What an operation left behind would be reported only now.
        wait_until("the end of what is pending", pending, 2 * RESTART_SECONDS, 2)
        assert not raised()
        # Nobody is alerted of what nobody sees.
        wait_until("metrics of every node", lambda: missing_nodes(stack), SCRAPE_SECONDS, 1)
        if topology in ("sentinel", "cluster"):
            kill_during_up(stack, raised)


def kill_during_up(stack: Stack, raised: Callable[[], set[str]]) -> None:
    """A primary that dies while containers are being changed is reported all the same."""
    access = stack.access()
    primary = next(name for name, role in sorted(roles(access).items(), reverse=True) if role == "primary")
    former = {name for name, role in roles(access).items() if role == "primary"}

    def keep_dead() -> str:
        """`up` starts a dead node at once, and a primary that is back in time has no failover to report."""
        with suppress(APIError):  # it does not run
            stack.container(primary).kill()
        return "" if {name for name, role in roles(access).items() if role == "primary"} - former else "none yet"

    with ThreadPoolExecutor() as pool:
        stack.configure(**{"parameters.hz": "20"})
        up = pool.submit(stack.up)
        wait_until("the beginning", lambda: "" if query(f'redis_operation{{stack="{stack.name}"}}') else "none", UP_SECONDS)
        wait_until("a failover", keep_dead, UP_SECONDS)
        wait_until("the alert", lambda: "" if "RedisFailover" in raised() else "none", UP_SECONDS)
        up.result()
