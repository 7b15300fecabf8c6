"""A sandbox of 3 shards with a replica each, next to parallel `docker run` and `redis-cli --cluster create`."""

import subprocess
import sys
import time

from bench.comparison import Comparison
from bench.provisioning import with_docker_run
from topologies.errors import CheckFailed

PROGRAM = """
import time
from topologies.testing import sandbox

def timed_reset():
    began = time.perf_counter()
    stack.reset()
    print(time.perf_counter() - began)

with sandbox(topology="cluster", engine="redis-8.0") as stack:
    print("ready", flush=True)
    stack.reset()
    stack.client().mset_nonatomic({f"key:{number}": number for number in range(1000)})
    timed_reset()
    stack.crash()
    stack.wait_for_failover()
    timed_reset()
"""


def compare(rounds: int) -> list[Comparison]:
    """The sandbox starts in a new interpreter, so its time includes Python's start and all imports."""
    peer, ours = [], []
    for _ in range(rounds):
        peer.append(with_docker_run())
        ours.append(_in_new_interpreter())
    ready, after_writes, after_crash = zip(*ours, strict=True)
    return [
        Comparison("a cluster sandbox is ready, next to docker run and redis-cli", "s", ready, tuple(peer), target=1.0),
        Comparison("reset after 1,000 writes", "s", after_writes, target=1.0),
        Comparison("reset after a crash and its failover", "s", after_crash, target=1.0),
    ]


def _in_new_interpreter() -> tuple[float, ...]:
    began = time.perf_counter()
    with subprocess.Popen([sys.executable, "-c", PROGRAM], stdout=subprocess.PIPE, text=True) as process:
        assert process.stdout is not None
        process.stdout.readline()
        ready = time.perf_counter() - began
        resets = [float(line) for line in process.stdout]
    if process.returncode:
        raise CheckFailed("the sandbox failed; see the messages above")
    return (ready, *resets)
