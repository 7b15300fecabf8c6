"""Reads what a stack's backup agent and the jobs noted."""

import json
from contextlib import closing
from datetime import UTC, datetime
from typing import Any

from docker.errors import APIError, DockerException, NotFound

from topologies.backup.agent.health import BackupHealth, judge, reading_problems
from topologies.backup.docker_objects import HOME, KEPT, agent_container, home_volume, keeper_container
from topologies.backup.repository.home import AGENT_STATE, ALIVE, ARCHIVE_STATE, STATUS
from topologies.docker.containers import owned_objects
from topologies.docker.containers.container import NO_NETWORK, ROOT, ContainerDescription, Mount, run_container
from topologies.docker.containers.node_containers import run_script
from topologies.docker.engine.docker_client import docker_client
from topologies.errors import ToolkitError, Unreachable
from topologies.plan.nodes import CLIENT_IMAGE
from topologies.remedies import Remedy
from topologies.spec.host_names import LOCAL_HOST
from topologies.stack.inventory import Inventory

PURPOSE = "backup notes"
ANSWER_SECONDS = 15
READ_STATUS = f"cat {STATUS} 2>/dev/null || echo '{{}}'"
READ_NOTES = f"""
for _ in 1 2 3 4 5 6 7 8 9 10; do [ -e {ALIVE} ] && break; sleep 0.5; done
[ -e {ALIVE} ] || exit 1
for file in {STATUS} {AGENT_STATE} {ARCHIVE_STATE}; do cat {HOME}/$file 2>/dev/null || echo '{{}}'; echo; done
echo "{{\\"silent_seconds\\": $(($(date +%s) - $(stat -c %Y {ALIVE})))}}"
"""
"""An agent that has just been started gets five seconds; one that cannot start ends them with its container."""


def look_at_backups(inventory: Inventory) -> BackupHealth:
    """What the agent and the jobs noted last. Without an agent, only what could not be read is a problem."""
    settings = inventory.declared.backup
    if not settings.needs_agent:
        return _look_without_agent(inventory)
    try:
        status, agent, archive, life = _read_notes(inventory.stack)
    except ToolkitError as error:
        return BackupHealth("unknown", (error.message,))
    return judge(settings, status, agent, archive, datetime.now(UTC), inventory.stack, silent_seconds=life["silent_seconds"])


def _look_without_agent(inventory: Inventory) -> BackupHealth:
    stack = inventory.stack
    try:
        with closing(docker_client(LOCAL_HOST, ANSWER_SECONDS)) as client:
            status = json.loads(_status_from_keeper(client, stack) or _status_from_new_container(client, stack))
    except (ToolkitError, DockerException, OSError, ValueError) as error:
        return BackupHealth("", hints=(f"it is unknown whether a backup is damaged: {error!s}",))
    return BackupHealth("", tuple(reading_problems(inventory.declared.backup, status, stack)))


def _status_from_keeper(client: Any, stack: str) -> str | None:
    """Far quicker than a new container. None unless a keeper runs with that volume."""
    try:
        keeper = client.containers.get(keeper_container(stack))
        code, status = run_script(keeper, f"cd {KEPT}/{home_volume(stack)} && {{ {READ_STATUS}; }}", user=ROOT)
    except APIError:
        return None
    return status if code == 0 else None


def _status_from_new_container(client: Any, stack: str) -> str:
    reader = ContainerDescription(
        image=CLIENT_IMAGE,
        command=["sh", "-c", f"cd {HOME}; {READ_STATUS}"],
        labels=owned_objects.labels(PURPOSE, stack),
        user=ROOT,
        mounts=[Mount(home_volume(stack), str(HOME))],
        network=NO_NETWORK,
    )
    owned_objects.remove_abandoned(client, PURPOSE, stack)
    return run_container(client, reader).decode()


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
    """The notes of jobs, of the agent and of its archive, and the agent's silence. Raises Unreachable unless it has started."""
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
