"""What the backup agent tells Prometheus."""

from datetime import UTC, datetime
from pathlib import Path

from topologies.backup.agent.metrics import current_metrics, metrics, reasons
from topologies.backup.agent.tasks import AgentState, Task
from topologies.backup.job.job_context import JobContext
from topologies.backup.job.protocol import JobSetup
from topologies.backup.repository.home import BackupHome
from topologies.backup.stack_backups import StackBackups
from topologies.spec.fields.backup import BackupSettings

NEXT = datetime(2026, 7, 1, 3, tzinfo=UTC)


def test_times_and_problems_are_numbers() -> None:
    agent = AgentState(next=NEXT).with_task("create", Task(running=True))
    found = dict(line.split() for line in metrics({"last_success": {"id": "x", "at": 5.5}}, agent, 2))
    assert found == {
        "redis_backup_problems": "2",
        "redis_backup_running": "1",
        "redis_backup_last_success_seconds": "5.5",
        "redis_backup_next_seconds": str(NEXT.timestamp()),
    }


def test_a_failure_that_was_noted_is_a_problem(tmp_path: Path) -> None:
    request = StackBackups("shop", BackupSettings(schedule="0 3 * * *")).setup()
    job = JobContext(JobSetup.model_validate_json(request.model_dump_json()), BackupHome(tmp_path), lambda _: None)
    job.home.note(last_failure={"at": 1.0, "reason": "the disk is full"})
    assert "redis_backup_problems 1\n" in current_metrics(job)
    assert any("problem_info" in line and "the disk is full" in line for line in current_metrics(job))


def test_a_reason_names_no_repository() -> None:
    (line,) = reasons(['the last backup failed: "rest:https://user:pw@backups.example.com/shop"\ns3:host/bucket is full'])
    assert line == 'redis_backup_problem_info{reason="the last backup failed: (the repository) (the repository) is full"} 1\n'
