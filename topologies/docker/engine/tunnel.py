"""Makes the ports that a stack publishes on the loopback address of a remote engine work on this machine, with the same numbers.

Every address in an inventory, a URL, a certificate or a cluster's redirection then holds here too, and nothing new is published.
One background process for each stack does the work (`containers/tunnel_daemon.py`). A process that needs it holds a connection to
its Unix socket, and starts it if nobody listens there.
"""

import hashlib
import logging
import math
import os
import socket
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from contextlib import ExitStack, closing, contextmanager, suppress
from pathlib import Path
from typing import Any

from topologies.docker.engine.docker_client import address_of, docker_client
from topologies.docker.engine.location import ANSWER_SECONDS, is_engine_remote, is_in_container
from topologies.errors import Unreachable
from topologies.spec.host_names import LOCAL_HOST

DAEMON = "topologies.docker.containers.tunnel_daemon"
STACK_LABEL = "redis-topologies.stack"
LOOPBACK = "127.0.0.1"
PROGRESS, READY, FAILED = "progress", "ready", "failed"
"""The first words of the lines that the daemon sends to a holder."""
BETWEEN_PROCESSES_SECONDS = 10.0
"""How long a tunnel outlasts its last holder on a machine that is no container. An update is several processes in a row."""
ATTEMPTS = 3

log = logging.getLogger(__name__)
_held_until_exit = ExitStack()


class NoTunnel(Unreachable):
    """The nodes of a stack cannot be reached from here."""


def reach_stack(stack: str, is_coming: bool = False) -> None:
    """Make a deployed stack reachable until this process ends, if it needs a tunnel. Raises NoTunnel.

    `is_coming` says that the stack is about to publish ports on loopback. In a container, such as a CI job, the tunnel stays for
    the programs of later steps. Elsewhere it ends, because its ports could be mistaken for those of a local stack.
    """
    if is_engine_remote() and (is_coming or _publishes_on_loopback(stack)):
        linger_seconds = math.inf if is_in_container() else BETWEEN_PROCESSES_SECONDS
        _held_until_exit.enter_context(tunnel_to(stack, linger_seconds))


@contextmanager
def tunnel_to(stack: str, linger_seconds: float = 0.0) -> Iterator[None]:
    """Hold the tunnel to a stack, which follows its containers as they start and stop. Raises NoTunnel."""
    reason = "its process ended without a message"
    for _attempt in range(ATTEMPTS):  # a daemon may be just ending, or another process just starting one
        try:
            holder = _connect(stack, linger_seconds)
        except OSError as error:
            reason = str(error)
            continue
        with holder:
            if _await_ready(holder, stack):
                yield
                return
    raise _no_tunnel(stack, reason)


def stack_containers(client: Any, stack: str) -> list[dict[str, Any]]:
    found: list[dict[str, Any]] = client.api.containers(all=True, filters={"label": f"{STACK_LABEL}={stack}"})
    return found


def loopback_ports(containers: list[dict[str, Any]]) -> set[int]:
    """The ports that running containers publish on the engine's loopback address. Pure."""
    running = (container for container in containers if container["State"] in ("running", "paused"))
    return {port["PublicPort"] for container in running for port in container["Ports"] or () if port.get("IP") == LOOPBACK}


def _publishes_on_loopback(stack: str) -> bool:
    try:
        with closing(docker_client(LOCAL_HOST, ANSWER_SECONDS)) as client:
            return bool(loopback_ports(stack_containers(client, stack)))
    except Unreachable as error:  # whatever needs the engine reports that
        log.info("no tunnel to %s: %s", stack, error)
        return False


def _connect(stack: str, linger_seconds: float) -> socket.socket:
    """Connect to the stack's daemon, after starting it if there is none."""
    address = _socket_address(stack)
    with ExitStack() as on_failure:
        holder = on_failure.enter_context(socket.socket(socket.AF_UNIX))
        if holder.connect_ex(address):
            _start_daemon(address, stack, linger_seconds)
            holder.connect(address)
        on_failure.pop_all()
    return holder


def _socket_address(stack: str) -> str:
    """On Linux the name is abstract: like the ports, it then belongs to one network namespace, and ends with its process."""
    digest = hashlib.sha256(f"{os.getuid()} {address_of()} {stack}".encode()).hexdigest()
    name = f"redis-topologies-tunnel-{digest[:16]}"
    return f"\0{name}" if sys.platform == "linux" else str(Path(tempfile.gettempdir(), name))


def _start_daemon(address: str, stack: str, linger_seconds: float) -> None:
    """The socket listens before the daemon runs, so that only one can start, and holders need not poll."""
    if not address.startswith("\0"):
        Path(address).unlink(missing_ok=True)
    with socket.socket(socket.AF_UNIX) as listener:
        listener.bind(address)
        listener.listen()
        daemon = [sys.executable, "-P", "-m", DAEMON, stack, str(listener.fileno()), str(linger_seconds)]
        subprocess.run(
            ["/bin/sh", "-c", '"$@" &', "sh", *daemon],
            env={**os.environ, "PYTHONPATH": os.pathsep.join(map(str, sys.path))},
            stdin=subprocess.DEVNULL,
            stdout=subprocess.DEVNULL,  # a CI runner waits for every process that has the output of its step
            stderr=subprocess.DEVNULL,
            pass_fds=[listener.fileno()],
            start_new_session=True,
            check=True,
        )


def _await_ready(holder: socket.socket, stack: str) -> bool:
    """Return False if the daemon ends without an answer. Raises NoTunnel with its reason."""
    holder.settimeout(None)  # it may have to build an image
    with suppress(ConnectionError), holder.makefile(encoding="utf-8") as lines:
        for line in lines:
            word, _, text = line.rstrip("\n").partition(" ")
            if word == READY:
                return True
            if word == FAILED:
                raise _no_tunnel(stack, text)
            print(text, file=sys.stderr, flush=True)
    return False


def _no_tunnel(stack: str, reason: str) -> NoTunnel:
    return NoTunnel(
        f"the nodes of {stack} cannot be reached from here: the Docker engine at {address_of()} publishes them on a loopback "
        f"address of its own, and the tunnel there does not start ({reason}). Remove that cause, or run this on the Docker host"
    )
