"""The monitoring container in trouble: a taken port, a program that ends, a full disk. And removing it leaves nothing behind.

All stacks of the machine share the container, so this runs only while nobody else uses it.
"""

import socket
from collections.abc import Iterator
from typing import Any

import pytest

from tests.live.harness import Stack, build_image, engine, throw_away_stack
from tests.live.monitored import SMALL, firing, query
from tests.waiting import wait_until
from topologies.docker.containers import owned_objects
from topologies.drills.twin import create_disks
from topologies.monitoring import image
from topologies.monitoring.shared_container import ask, watched_stacks

DISK = "t-monitoring-disk"
DISK_MEGABYTES = 1600
FILLER = f"{image.HOME}/{image.METRICS}/filler"
END_PROMETHEUS = """
import os, pathlib
[os.kill(int(one.name), 9) for one in pathlib.Path("/proc").glob("[0-9]*") if (one / "comm").read_text().strip() == "prometheus"]
"""


@pytest.fixture(scope="module")
def small_disk() -> Iterator[None]:
    """The container's volume is on a disk of its own, which can be filled."""
    client = engine()
    names = [container.name for container in client.containers.list(all=True, ignore_removed=True)]
    if image.CONTAINER in names:
        pytest.skip("another stack is monitored")
    build_image("monitoring")
    try:
        create_disks(client, DISK, [DISK], DISK_MEGABYTES)
        options = client.volumes.get(DISK).attrs["Options"]
        client.volumes.create(image.VOLUME, driver_opts=options, labels={image.LABEL: "data"})
        yield
    finally:
        owned_objects.remove_own(client, "twin", DISK)


@pytest.fixture(scope="module")
def stack(small_disk: None, tmp_path_factory: pytest.TempPathFactory, pytestconfig: pytest.Config) -> Iterator[Stack]:  # noqa: ARG001
    with throw_away_stack("trouble", {**SMALL, "topology": "standalone"}, tmp_path_factory.mktemp("x"), pytestconfig) as made:
        yield made


def inside(*command: str) -> Any:
    return engine().containers.get(image.CONTAINER).exec_run(list(command))


def is_watched(stack: Stack) -> str:
    return "" if query(f'redis_node_up{{stack="{stack.name}"}} == 1') else "no metrics"


def check_a_port_that_is_taken_is_named(stack: Stack) -> None:
    with socket.create_server((image.LOOPBACK, image.PROMETHEUS_PORT)):
        stack.up().failed().says(f"port {image.PROMETHEUS_PORT}")
    stack.up().ok()
    wait_until("the first metrics", lambda: is_watched(stack), 30)


def check_a_program_that_ends_is_started_again(stack: Stack) -> None:
    assert inside("python3", "-c", END_PROMETHEUS).exit_code == 0
    wait_until("the end of Prometheus", lambda: "it answers" if ask("/-/ready") else "", 10)
    wait_until("the next metrics", lambda: is_watched(stack), 60)


def check_a_disk_that_fills_up_is_reported_and_when_it_is_full_alerts_still_come(stack: Stack) -> None:
    assert not firing(stack.name)
    inside("sh", "-c", f"head -c 600M /dev/zero > {FILLER}")
    wait_until("the alert", lambda: "" if "RedisDiskAlmostFull" in firing(stack.name) else "none", 90)
    inside("sh", "-c", f"cat /dev/zero > {FILLER}")
    stack.container("node-1").kill()
    wait_until("the alert of a node", lambda: "" if "RedisNodeDown" in firing(stack.name) else "none", 90)
    inside("rm", FILLER)
    stack.container("node-1").start()
    wait_until("metrics after that", lambda: is_watched(stack), 30)


def check_without_monitoring_in_the_spec_nothing_of_it_is_left(stack: Stack) -> None:
    stack.write_spec({"topology": "standalone", **{name: value for name, value in SMALL.items() if name != "monitoring"}})
    stack.up().ok()
    assert watched_stacks() == ()
    client = engine()
    assert image.CONTAINER not in [container.name for container in client.containers.list(all=True)]
    assert image.VOLUME not in [volume.name for volume in client.volumes.list()]


@pytest.mark.full
@pytest.mark.may_skip
def test_monitoring_outlasts_its_troubles_and_leaves_nothing(stack):
    check_a_port_that_is_taken_is_named(stack)
    check_a_program_that_ends_is_started_again(stack)
    check_a_disk_that_fills_up_is_reported_and_when_it_is_full_alerts_still_come(stack)
    check_without_monitoring_in_the_spec_nothing_of_it_is_left(stack)
