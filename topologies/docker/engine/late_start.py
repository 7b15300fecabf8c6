"""Waits for Docker-in-Docker, which a CI runner starts beside the job and does not always wait for."""

import os
import sys
from functools import cache
from pathlib import Path

from topologies.docker.engine.docker_client import docker_client
from topologies.docker.engine.location import ANSWER_SECONDS
from topologies.errors import Unreachable
from topologies.spec.host_names import LOCAL_HOST
from topologies.util.waiting import retry

START_SECONDS = 90
POLL_SECONDS = 0.5


@cache
def wait_for_engine_service() -> None:
    """In a CI job, wait once for an engine at tcp://. If it stays silent, whatever needs the engine reports that."""
    address = os.environ.get("DOCKER_HOST", "")
    if not (os.environ.get("CI") and address.startswith("tcp://")):
        return
    try:
        _connect()
    except Unreachable:
        _wait(address)


def _wait(address: str) -> None:
    print(f"waiting up to {START_SECONDS} s for the Docker engine at {address}", file=sys.stderr)
    try:
        retry("the Docker engine", _connect, START_SECONDS, POLL_SECONDS, on=Unreachable)
    except Unreachable:
        folder = os.environ.get("DOCKER_CERT_PATH")
        if folder and not Path(folder, "cert.pem").exists():
            print(f"{folder} has no certificate; the runner must share that folder with the Docker service", file=sys.stderr)


def _connect() -> None:
    docker_client(LOCAL_HOST, ANSWER_SECONDS).close()
