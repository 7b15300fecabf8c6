"""A CI job on a new Docker engine: `verify` of a Sentinel spec with the drill crash-primary. It needs root for that engine.

The engine begins with the node image and Debian's base image, which a real job pulls.
"""

import os
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from unittest.mock import patch

import yaml

from bench.comparison import Comparison
from bench.pulumi_stack import ROOT, pulumi_stack
from tests.live.other_engine import company_engine
from topologies.docker.engine.docker_client import docker_client
from topologies.docker.images import image_cache
from topologies.docker.images.image_recipes import BASE_REPOSITORY, ENDPOINT_IMAGE, SUITE
from topologies.docker.images.provide import provide_image
from topologies.plan.nodes import CLIENT_IMAGE
from topologies.spec.host_names import LOCAL_HOST

SPEC = ROOT / "examples" / "ci" / "shop.yaml"
PULLED = ("redis-topologies/node:redis-8.0", f"{BASE_REPOSITORY}:{SUITE}")
PROGRAM = (sys.executable, "-m", "topologies.commands")
SANDBOX = f"from topologies.testing import sandbox\nwith sandbox({str(SPEC)!r}): print(flush=True)"


def compare_warm(rounds: int) -> list[Comparison]:
    """The peer is the start of a sandbox, and both steps on a running stack."""
    ours, peer = [], []
    with _cache() as cache:
        client = docker_client(LOCAL_HOST)
        for image in (ENDPOINT_IMAGE, CLIENT_IMAGE):
            provide_image(client, image)
            image_cache.store(client, image, print)
        for _ in range(rounds):
            ours.append(_job(cache))
            peer.append(_sandbox_start() + _steps_on_running_stack(cache))
    return [Comparison("a CI job with cached images, next to its steps", "s", tuple(ours), tuple(peer), target=1.3)]


def compare_cold(rounds: int) -> list[Comparison]:
    """What a job without a cache takes longer."""
    built, loaded = [], []
    for _ in range(rounds):
        with _cache():
            built.append(_provide_images())
            loaded.append(_provide_images())
    return [Comparison("a CI job builds its images, next to loading them", "s", tuple(built), tuple(loaded))]


def _provide_images() -> float:
    with company_engine([], PULLED, enter=False) as client:
        began = time.perf_counter()
        for image in (ENDPOINT_IMAGE, CLIENT_IMAGE):
            provide_image(client, image)
        return time.perf_counter() - began


@contextmanager
def _cache() -> Iterator[Path]:
    for image in PULLED:
        provide_image(docker_client(LOCAL_HOST), image)
    with tempfile.TemporaryDirectory() as folder, patch.dict(os.environ, {image_cache.VARIABLE: folder}):
        yield Path(folder)


def _job(folder: Path) -> float:
    with company_engine([], PULLED):
        began = time.perf_counter()
        command = [*PROGRAM, "verify", str(SPEC), "--drill", "crash-primary", "--report", str(folder / "reports")]
        subprocess.run(command, check=True, stdout=subprocess.DEVNULL)
        return time.perf_counter() - began


def _sandbox_start() -> float:
    began = time.perf_counter()
    with subprocess.Popen([sys.executable, "-c", SANDBOX], stdout=subprocess.PIPE) as process:
        assert process.stdout is not None and process.stdout.readline()
        return time.perf_counter() - began


def _steps_on_running_stack(folder: Path) -> float:
    with pulumi_stack("ci", yaml.safe_load(SPEC.read_text())) as stack:
        began = time.perf_counter()
        stack.run(*PROGRAM, "verify", "--stack", stack.name)
        stack.run(*PROGRAM, "drill", "run", "crash-primary", "--no-up", "--stack", stack.name, "--report", str(folder / "drill"))
        return time.perf_counter() - began
