"""Asks an image for the commands of its modules. A server does not start if its ACL file names a command that it lacks."""

import contextlib
import hashlib
import json
import logging
from collections.abc import Sequence
from typing import Any

from topologies.docker.containers import owned_objects
from topologies.docker.containers.container import ContainerDescription, ContainerFailed, run_container
from topologies.docker.images.image_facts import NO_STACK, PURPOSE
from topologies.docker.images.server_command import FIND_CLIENT, server_command
from topologies.paths import cache_folder
from topologies.spec.modules.known import Uncategorised
from topologies.util.progress import Report

SOCKET = "/tmp/socket"  # noqa: S108 - inside the container
QUESTION = """
cd /tmp
{server} >&2 &
until $({find_client}) -s {socket} {command} 2>/dev/null; do
    kill -0 $! || exit 1
    sleep 0.05
done
"""

log = logging.getLogger(__name__)


def read_uncategorised(client: Any, image: str, modules: Sequence[str], is_cluster: bool, report: Report) -> Uncategorised:
    """Of an image that the engine has, with these entries of `engine.modules`. The answer is cached by the image's id.

    Search has other commands in a cluster. The result is empty if the server does not start with the modules: the trial of a
    node then reports that, with its log.
    """
    image_id = client.api.inspect_image(image)["Id"]
    mode = ("--cluster-enabled", "yes" if is_cluster else "no")
    question = _question("-2 --json COMMAND", modules, *mode)
    cached = cache_folder() / "image-facts" / f"commands-{hashlib.sha256(f'{image_id}{question}'.encode()).hexdigest()}"
    with contextlib.suppress(OSError, ValueError):
        return Uncategorised.of(json.loads(cached.read_bytes()))
    labels = owned_objects.labels(PURPOSE, NO_STACK)
    try:
        answer = run_container(client, ContainerDescription(image=image_id, command=["sh", "-c", question], labels=labels))
    except ContainerFailed as error:
        log.info("%s does not start with its modules: %s", image, error)
        report(f"{image} did not start with engine.modules, so -@write and -@admin may not cover the commands of modules")
        return Uncategorised()
    with contextlib.suppress(OSError):
        cached.parent.mkdir(parents=True, exist_ok=True)
        cached.write_bytes(answer)
    return Uncategorised.of(json.loads(answer))


def read_start_statistics(client: Any, image: str, modules: Sequence[str]) -> str:
    """INFO commandstats of a server that has just started with these modules. Raises ContainerFailed."""
    command = ["sh", "-c", _question("INFO commandstats", modules)]
    labels = owned_objects.labels(PURPOSE, NO_STACK)
    return run_container(client, ContainerDescription(image=image, command=command, labels=labels)).decode()


def _question(command: str, modules: Sequence[str], *options: str) -> str:
    server = server_command("--bind", "127.0.0.1", "--unixsocket", SOCKET, "--save", "", *options, modules=modules)
    return QUESTION.format(server=server, find_client=FIND_CLIENT, socket=SOCKET, command=command)
