"""Reads what a stack's backup agent and the jobs noted, from the agent's container."""

import json
from datetime import UTC, datetime
from typing import Any

from docker.errors import DockerException, NotFound

from topologies.backup.agent.health import BackupHealth, judge
from topologies.backup.docker_objects import HOME, agent_container
from topologies.backup.point_in_time.archiver import STATE as ARCHIVE_STATE
from topologies.backup.repository.home import AGENT_STATE, ALIVE, STATUS
from topologies.docker.containers.node_containers import run_script
from topologies.docker.engine.docker_client import docker_client
from topologies.errors import ToolkitError, Unreachable
from topologies.remedies import Remedy
from topologies.spec.host_names import LOCAL_HOST
from topologies.stack.inventory import Inventory

ANSWER_SECONDS = 15
READ_NOTES = f"""
for _ in 1 2 3 4 5 6 7 8 9 10; do [ -e {ALIVE} ] && break; sleep 0.5; done
[ -e {ALIVE} ] || exit 1
for file in {STATUS} {AGENT_STATE} {ARCHIVE_STATE}; do cat {HOME}/$file 2>/dev/null || echo '{{}}'; echo; done
"""
"""An agent that has just been started gets five seconds; one that cannot start ends them with its container."""


def look_at_backups(inventory: Inventory) -> BackupHealth | None:
    """What the agent and the jobs noted last; None for a stack without an agent."""
    settings = inventory.declared.backup
    if not settings.needs_agent:
        return None
    try:
        status, agent, archive = _read_notes(inventory.stack)
    except ToolkitError as error:
        return BackupHealth("unknown", (error.message,))
    return judge(settings, status, agent, archive, datetime.now(UTC), inventory.stack)


def agent_problem(inventory: Inventory) -> str:
    """Why the backup agent does not work; empty when it does, or when the stack needs none."""
    if not inventory.declared.backup.needs_agent:
        return ""
    try:
        _read_notes(inventory.stack)
    except ToolkitError as error:
        return str(error)
    return ""


def _read_notes(stack: str) -> list[dict[str, Any]]:
    """The notes of jobs, of the agent and of its archive. Raises Unreachable unless the agent has started."""
    name = agent_container(stack)
    client = docker_client(LOCAL_HOST, ANSWER_SECONDS)
    try:
        container = client.containers.get(name)
        code, notes = run_script(container, READ_NOTES) if container.status == "running" else (1, "")
        if code != 0:
            log = container.logs(tail=1).decode(errors="replace").strip() or "its log is empty"
            raise Unreachable(
                f"the backup agent of stack {stack} does not start: {log}",
                Remedy.DOCKER_LOGS(None, name),
                Remedy.UP(stack, when="when that is solved"),
            )
        return [json.loads(line) for line in notes.splitlines() if line.startswith("{")]
    except NotFound:
        raise Unreachable(f"the backup agent of stack {stack} does not run", Remedy.UP(stack)) from None
    except (DockerException, OSError, ValueError) as error:
        raise Unreachable(f"the backup agent of stack {stack} does not answer: {error}") from None
    finally:
        client.close()
