"""Keeps a stack on its Docker engine when the user's context changes. On another engine, `up` would create it again, empty.

Engine addresses are specific to a machine, so the record is in the user's state folder, not in Pulumi's state. A record is
ignored if its engine answers and has no containers or volumes of the stack.
"""

import json
import logging
import os
import shlex
import sys
from collections.abc import Callable
from contextlib import closing
from dataclasses import asdict
from functools import cache
from pathlib import Path

from topologies.docker.engine.docker_client import connect
from topologies.docker.engine.docker_context import (
    DEFAULT_ADDRESS,
    DockerEndpoint,
    chosen_endpoint,
    is_context_address,
    is_same_address,
    use_endpoint,
)
from topologies.docker.engine.tunnel import NoTunnel, reach_stack
from topologies.errors import Unreachable
from topologies.paths import state_folder
from topologies.stack.stack import Stack
from topologies.stack.stack_config import PROJECT
from topologies.util.drafts import write_whole

ANSWER_SECONDS = 15

log = logging.getLogger(__name__)


def on_its_engine[S: Stack](stack: S) -> S:
    """Switch this process to the stack's engine, with a note if the user has selected another. Raises Unreachable.

    The stack's nodes can then be reached from here, or a note says why not: some commands need no node.
    """
    own = engine_of(stack.name, lambda: stack.owner)
    chosen = chosen_endpoint()
    if own != chosen:
        print(f"note: {difference(stack.name, own, chosen)}; this command uses the stack's engine", file=sys.stderr, flush=True)
        use_endpoint(own)
    try:
        reach_stack(stack.name)
    except NoTunnel as error:
        print(f"note: {error!s}", file=sys.stderr, flush=True)
    return stack


def difference(stack: str, own: DockerEndpoint, chosen: DockerEndpoint) -> str:
    return f"stack {stack} is on the Docker engine at {own.address}, but your `docker` uses {chosen.address}"


def engine_of(stack: str, owner: Callable[[], str]) -> DockerEndpoint:
    """Find the engine that hosts the stack. A new stack gets the engine that the user has selected.

    `owner` may be slow, so it is called only if there are several candidates. Raises Unreachable if the recorded engine does not
    answer and the selected one has no objects of the stack.
    """
    chosen, records, owner = chosen_endpoint(), _records(stack), cache(owner)
    unrecorded = _unrecorded_engine(chosen)
    if all(is_same_address(known.address, chosen.address) for known in records.values() or [unrecorded]):
        return chosen
    former = records.get(owner(), unrecorded)
    if is_same_address(former.address, chosen.address):
        return chosen
    there, here = _objects(former, stack, owner()), _objects(chosen, stack, owner())
    if there is None and not here and owner() in records:
        raise Unreachable(
            f"{difference(stack, former, chosen)}, and the stack's engine does not answer; start it. If it is gone for good, "
            f"with the stack's data: rm {shlex.quote(str(_file(stack, owner())))}"
        )
    return former if there and there != here else chosen  # equal: one engine with two addresses


def _unrecorded_engine(chosen: DockerEndpoint) -> DockerEndpoint:
    """The engine to check for a stack without a record. Releases up to 0.3 preferred the default socket to a context."""
    is_usable = os.access(DEFAULT_ADDRESS.removeprefix("unix://"), os.W_OK)
    return DockerEndpoint(DEFAULT_ADDRESS) if is_usable and is_context_address(chosen.address) else chosen


def _objects(endpoint: DockerEndpoint, stack: str, owner: str) -> set[str] | None:
    """Return identifiers of the stack's containers and volumes on an engine, or None if it is unreachable."""
    labels = {"label": [f"{PROJECT}.stack={stack}", f"{PROJECT}.owner={owner}"]}
    try:
        with closing(connect(endpoint, ANSWER_SECONDS)) as client:
            containers, volumes = client.api.containers(all=True, filters=labels), client.api.volumes(filters=labels)
    except Unreachable as error:
        log.info("%s", error)
        return None
    return {container["Id"] for container in containers} | {
        f"{volume['Mountpoint']} {volume.get('CreatedAt')}" for volume in volumes.get("Volumes") or ()
    }


def record_engine(stack: str, owner: str) -> None:
    """Record that the stack is on the engine of this process. Raises OSError."""
    file = _file(stack, owner)
    state_folder().mkdir(mode=0o700, parents=True, exist_ok=True)
    file.parent.mkdir(exist_ok=True)
    write_whole(file, json.dumps(asdict(chosen_endpoint())))


def forget_engine(stack: str, owner: str) -> None:
    """Remove the engine record of a stack that was deleted with its data."""
    if owner in _records(stack):
        _file(stack, owner).unlink(missing_ok=True)


def _file(stack: str, owner: str) -> Path:
    return state_folder() / "engines" / f"{stack}.{owner}.json"


def _records(stack: str) -> dict[str, DockerEndpoint]:
    """Read the engine records by owner id: stacks in different backends may share a name."""
    pattern, records = _file(stack, "*"), {}
    for file in pattern.parent.glob(pattern.name) if os.access(pattern.parent, os.R_OK) else ():
        try:
            stored = json.loads(file.read_bytes())
            records[file.stem.partition(".")[2]] = DockerEndpoint(stored["address"], stored.get("certificates"))
        except FileNotFoundError:  # a `down` has just removed it
            continue
        except OSError, ValueError, KeyError, TypeError:
            raise Unreachable(
                f"the record of the Docker engine of stack {stack} cannot be read; choose that engine with `docker context use`, "
                f"then: rm {shlex.quote(str(file))}"
            ) from None
    return records
