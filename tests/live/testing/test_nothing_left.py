"""Sandboxes leave nothing behind, however their owner ends, and do not collide."""

import signal
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from threading import Barrier

import pytest
import redis

from tests.live.harness import engine
from topologies.docker.containers import owned_objects
from topologies.errors import CheckFailed, Unreachable
from topologies.stack.runs import Run, this_run
from topologies.testing import sandbox
from topologies.util.waiting import wait_until

OWNER = """
import sys, time
from topologies.testing import sandbox
with sandbox(topology="replication") as stack:
    stack.hang("node-2")
    stack.isolate("node-3")
    print("ready", flush=True)
    time.sleep(300)
"""


def objects_of(process: int) -> dict[str, str]:
    """What a process has created, by name, with the state of containers."""
    api, filters = engine().api, {"label": owned_objects.RUN}
    found = [*api.containers(all=True, filters=filters), *api.networks(filters=filters), *api.volumes(filters)["Volumes"]]
    own = [entry for entry in found if Run.parse(entry["Labels"][owned_objects.RUN]).process == process]
    return {entry.get("Name") or entry["Names"][0]: entry.get("State", "") for entry in own}


def running(process: int) -> str:
    return ", ".join(name for name, state in objects_of(process).items() if state in ("running", "restarting"))


@pytest.fixture
def owner():
    with subprocess.Popen([sys.executable, "-c", OWNER], stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True) as process:
        yield process
        process.kill()


def test_an_exception_passes_through_and_nothing_is_left():
    before = objects_of(this_run().process)
    with pytest.raises(ZeroDivisionError), sandbox(tls="required") as stack:
        stack.isolate()
        assert objects_of(this_run().process) != before
        raise ZeroDivisionError
    assert objects_of(this_run().process).keys() == before.keys()
    assert not stack.ca_file.exists()


def test_a_server_that_cannot_start_is_reported_and_nothing_is_left(broken_image):
    before = objects_of(this_run().process)
    with pytest.raises((CheckFailed, Unreachable), match="this build cannot run here"), sandbox(engine={"image": broken_image}):
        pytest.fail("it was ready")
    assert objects_of(this_run().process).keys() == before.keys()


@pytest.mark.parametrize("objects", [1, 7, None], ids=["first object", "first container", "in use"])
def test_nothing_is_left_after_ctrl_c(owner, objects):
    if objects is None:
        assert owner.stdout.readline() == "ready\n"
    wait_until("the start", lambda: "too few objects" * (len(objects_of(owner.pid)) < (objects or 1)), 60, 0.01)
    owner.send_signal(signal.SIGINT)
    assert "KeyboardInterrupt" in owner.communicate(timeout=120)[1]
    assert objects_of(owner.pid) == {}


@pytest.mark.parametrize("is_ready", [True, pytest.param(False, marks=pytest.mark.full)], ids=["in use", "while it starts"])
def test_after_kill_9_the_containers_end_and_the_next_sandbox_removes_the_rest(owner, is_ready):
    if is_ready:
        assert owner.stdout.readline() == "ready\n"
    wait_until("a container", lambda: "" if running(owner.pid) else "none runs", 60, 0.01)
    owner.kill()
    owner.wait()
    wait_until("the end of the containers", lambda: running(owner.pid), 60)
    with sandbox():
        assert objects_of(owner.pid) == {}


def test_eight_sandboxes_that_start_together_do_not_collide():
    together = Barrier(8, timeout=120)

    def use(number: int) -> bytes:
        together.wait()
        with sandbox() as stack, redis.Redis.from_url(stack.url) as client:
            client.set("owner", number)
            together.wait()
            return client.get("owner")

    with ThreadPoolExecutor(8) as pool:
        assert list(pool.map(use, range(8))) == [str(number).encode() for number in range(8)]
