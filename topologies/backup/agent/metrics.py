"""What the backup agent tells Prometheus: numbers only, because everybody in the stack's network can read them."""

from collections.abc import Iterator, Mapping
from datetime import UTC, datetime
from threading import Thread
from typing import Any

from topologies.backup.agent.health import judge
from topologies.backup.agent.tasks import AgentState
from topologies.backup.job.job_context import JobContext
from topologies.backup.point_in_time.archiver import STATE as ARCHIVE_STATE
from topologies.backup.repository.home import AGENT_STATE
from topologies.monitoring.exposition import metrics_server
from topologies.spec.ports_and_subnets import AGENT_METRICS_PORT


def serve(job: JobContext) -> None:
    """Answer in the background for as long as the agent runs."""
    server = metrics_server(("", AGENT_METRICS_PORT), lambda _: "".join(current_metrics(job)))
    Thread(target=server.serve_forever, daemon=True).start()


def current_metrics(job: JobContext) -> Iterator[str]:
    """The metrics from what the agent and the jobs noted last."""
    status, agent, now = job.home.status(), job.home.read(AGENT_STATE), datetime.now(UTC)
    health = judge(job.settings, status, agent, job.home.read(ARCHIVE_STATE), now, job.stack, job.zone)
    return metrics(status, AgentState.of_data(agent), len(health.problems))


def metrics(status: Mapping[str, Any], agent: AgentState, problems: int) -> Iterator[str]:
    """One line per series, in the format of Prometheus; times are Unix times. `problems` is how many `status` would show."""
    yield f"redis_backup_problems {problems}\n"
    yield f"redis_backup_running {int(any(task.running for task in agent.tasks.values()))}\n"
    for kind, note in (("success", "last_success"), ("rehearsal", "last_rehearsal")):
        if found := status.get(note):
            yield f"redis_backup_last_{kind}_seconds {found['at']}\n"
    if agent.next:
        yield f"redis_backup_next_seconds {agent.next.timestamp()}\n"
