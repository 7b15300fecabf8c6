"""What the backup agent tells Prometheus. Everybody in the stack's network can read it, so it names no repository."""

import re
import time
from collections.abc import Iterable, Iterator, Mapping
from datetime import UTC, datetime
from threading import Thread
from typing import Any

from topologies.backup.agent.health import judge
from topologies.backup.agent.tasks import AgentState
from topologies.backup.job.job_context import JobContext
from topologies.backup.repository.home import AGENT_STATE, ALIVE, ARCHIVE_STATE
from topologies.monitoring.exposition import label_text, metrics_server
from topologies.spec.ports_and_subnets import AGENT_METRICS_PORT

LONGEST_REASON = 300
MOST_CONNECTIONS = 32
"""The port has no login. Without a limit, idle connections could exhaust the memory in which the agent makes backups."""
_LOCATION = re.compile(r"\S*://\S*|\b(s3|sftp|rest|b2|azure|gs|swift|rclone):\S+")


def serve(job: JobContext) -> None:
    """Answer in the background for as long as the agent runs."""
    server = metrics_server(("", AGENT_METRICS_PORT), lambda _: "".join(current_metrics(job)), MOST_CONNECTIONS)
    Thread(target=server.serve_forever, daemon=True).start()


def current_metrics(job: JobContext) -> Iterator[str]:
    """The metrics from what the agent and the jobs noted last."""
    status, agent, now = job.home.status(), job.home.read(AGENT_STATE), datetime.now(UTC)
    health = judge(job.settings, status, agent, job.home.read(ARCHIVE_STATE), now, job.stack, job.zone, _silent_seconds())
    yield from metrics(status, AgentState.of_data(agent), len(health.problems))
    yield from reasons(map(str, health.problems))


def _silent_seconds() -> float:
    try:
        return time.time() - ALIVE.stat().st_mtime
    except FileNotFoundError:  # the agent has just started
        return 0.0


def reasons(problems: Iterable[str]) -> list[str]:
    """A series for each sentence that `status` shows, from which the alert takes its summary."""
    texts = {" ".join(_LOCATION.sub("(the repository)", problem).split())[:LONGEST_REASON] for problem in problems}
    return [f"redis_backup_problem_info{{{label_text({'reason': text})}}} 1\n" for text in sorted(texts)]


def metrics(status: Mapping[str, Any], agent: AgentState, problems: int) -> Iterator[str]:
    """One line per series, in the format of Prometheus; times are Unix times. `problems` is how many `status` would show."""
    yield f"redis_backup_problems {problems}\n"
    yield f"redis_backup_running {int(any(task.running for task in agent.tasks.values()))}\n"
    for kind, note in (("success", "last_success"), ("rehearsal", "last_rehearsal")):
        if found := status.get(note):
            yield f"redis_backup_last_{kind}_seconds {found['at']}\n"
    if agent.next:
        yield f"redis_backup_next_seconds {agent.next.timestamp()}\n"
