"""What the backup agent still has to do, and when it repeats what failed. Pure.

Each step has a memory of its own: a backup that was made is not made again because it could not be verified or pruned.
"""

from collections.abc import Mapping
from dataclasses import asdict, dataclass, field, replace
from datetime import datetime, tzinfo
from typing import Any, Literal

from topologies.backup.agent.retries import FIRST_RETRY, LONGEST_RETRY, retry_delay
from topologies.backup.agent.schedule import is_due, next_after, served_until

Step = Literal["create", "verify", "prune"]
STEPS: tuple[Step, ...] = ("create", "verify", "prune")


@dataclass(frozen=True)
class Task:
    """A step that has to be done. `retry_at` is a Unix time; `reason` says why the last attempt failed."""

    failures: int = 0
    retry_at: float = 0.0
    reason: str = ""
    running: bool = False

    def failed(self, reason: str, now: datetime) -> "Task":
        count = self.failures + 1
        return Task(count, (now + retry_delay(count, FIRST_RETRY, LONGEST_RETRY)).timestamp(), reason)

    def postponed(self, now: datetime) -> "Task":
        """Somebody else was at work, which is no failure."""
        return replace(self, retry_at=(now + FIRST_RETRY).timestamp(), running=False)


@dataclass(frozen=True)
class AgentState:
    """What the agent remembers between two looks at the clock, and across restarts.

    `served_until`: times of the schedule up to this one have become tasks. `next`: the next one, for `status`. `since`: when the
    agent started for the first time; `scheduled_since`: when it had a schedule for the first time. `just_verified`: the backup
    that it has read since its last look at the clock, which is not stored.
    """

    served_until: datetime | None = None
    next: datetime | None = None
    tasks: Mapping[Step, Task] = field(default_factory=dict)
    since: datetime | None = None
    scheduled_since: datetime | None = None
    just_verified: str | None = None

    @classmethod
    def of_data(cls, data: Mapping[str, Any]) -> "AgentState":
        """Read what `to_data` wrote; earlier releases wrote fewer fields."""
        times = ("served_until", "next", "since", "scheduled_since")
        moments: dict[str, Any] = {name: datetime.fromisoformat(data[name]) for name in times if data.get(name)}
        tasks = data.get("tasks", {})
        return cls(tasks={step: Task(**tasks[step]) for step in STEPS if step in tasks}, **moments)

    def to_data(self) -> dict[str, Any]:
        return {
            "served_until": self.served_until.isoformat() if self.served_until else None,
            "next": self.next.isoformat() if self.next else None,
            "tasks": {step: asdict(task) for step, task in self.tasks.items()},
            "since": self.since.isoformat() if self.since else None,
            "scheduled_since": self.scheduled_since.isoformat() if self.scheduled_since else None,
        }

    def follow_schedule(self, cron: str, zone: tzinfo, now: datetime) -> "AgentState":
        """Add a backup when a scheduled time has passed; several that were missed make one. A backup that failed before is tried
        again at once."""
        served, tasks = served_until(self.served_until, now), dict(self.tasks)
        if is_due(cron, zone, served, now):
            tasks["create"] = replace(tasks.get("create", Task()), retry_at=0.0)
            served = now
        scheduled_since = served_until(self.scheduled_since, now)
        return replace(self, served_until=served, next=next_after(cron, zone, now), tasks=tasks, scheduled_since=scheduled_since)

    def due(self, now: datetime) -> Step | None:
        """The first step whose time has come."""
        latest = (now + LONGEST_RETRY).timestamp()  # beyond that a retry was noted before the clock went back
        return next((step for step, task in self.tasks.items() if not now.timestamp() < task.retry_at <= latest), None)

    def with_task(self, step: Step, task: Task) -> "AgentState":
        """The tasks stay in the order in which they are done."""
        tasks = {**self.tasks, step: task}
        return replace(self, tasks={name: tasks[name] for name in STEPS if name in tasks})

    def without(self, *steps: Step) -> "AgentState":
        return replace(self, tasks={name: task for name, task in self.tasks.items() if name not in steps})

    def after_restart(self, now: datetime) -> "AgentState":
        """A step that was under way when the agent stopped has failed: it may be what stopped the agent."""
        running = {step: task.failed("the agent stopped during it", now) for step, task in self.tasks.items() if task.running}
        return replace(self, tasks={**self.tasks, **running}, since=self.since or now)
