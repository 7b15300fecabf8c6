"""Starts a sandbox. It imports little, so that the containers start early."""

import logging
import shutil
import tempfile
from collections.abc import Iterator
from contextlib import closing, contextmanager
from pathlib import Path
from typing import Unpack

from topologies.docker.engine.docker_client import docker_client
from topologies.docker.engine.late_start import wait_for_engine_service
from topologies.errors import CheckFailed, Unreachable
from topologies.spec.host_names import LOCAL_HOST
from topologies.testing.fields import SandboxFields
from topologies.testing.specs import SpecSource, is_file, sandbox_spec
from topologies.throwaway.empty import folder_of
from topologies.throwaway.removal import abandoned_sandboxes, remove_sandbox
from topologies.throwaway.stack import throwaway_stack
lazy from topologies.testing.running import Sandbox

log = logging.getLogger(__name__)


class DockerUnavailable(Unreachable):
    """No Docker engine can be used, so there can be no sandbox."""


@contextmanager
def sandbox(spec: SpecSource = None, /, **fields: Unpack[SandboxFields]) -> Iterator[Sandbox]:
    """Start a stack that is ready for writes and faults, and remove it when the `with` block ends.

    `spec` is a spec file, which is made small and fast, or the name of a topology. `fields` are fields of a spec, and win over
    it: `topology="cluster"`, `engine="valkey-8.1"`, `tls="required"`, `memory={"maxmemory": "32mb"}`. With a file, the
    application has the rights that it has in production; without one, it may send any command.

    Raises DockerUnavailable, InvalidInput for the spec, and other ToolkitErrors if the stack does not become ready.
    """
    source = fields.pop("spec", spec)
    data = sandbox_spec(source, fields)
    remove_abandoned_sandboxes()
    with throwaway_stack(data, all_rights=not is_file(source)) as stack:
        ca_file = _ca_file(stack.name) if stack.access.inventory.ca else None
        try:
            if ca_file:
                with ca_file.open("x", encoding="ascii") as file:
                    file.write(stack.access.inventory.ca)
            yield Sandbox(stack, ca_file)
        finally:
            _ca_file(stack.name).unlink(missing_ok=True)


def _ca_file(name: str) -> Path:
    return Path(tempfile.gettempdir()) / f"redis-{name}-ca.crt"


def remove_abandoned_sandboxes() -> None:
    """Remove what killed processes have left. Raises DockerUnavailable."""
    try:
        wait_for_engine_service()
        client = docker_client(LOCAL_HOST)
    except Unreachable as error:
        raise DockerUnavailable("a sandbox needs Docker, but ", error) from None
    with closing(client):
        for name in abandoned_sandboxes(client):
            try:
                remove_sandbox(client, name)
                _ca_file(name).unlink(missing_ok=True)
                shutil.rmtree(folder_of(name), ignore_errors=True)
            except (CheckFailed, OSError) as error:  # a leftover does not block the new sandbox
                log.warning("%s was left by a process that was killed: %s", name, error)
