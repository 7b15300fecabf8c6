"""Producers put jobs into queues. Workers crash before, during and after the work, and some jobs kill every worker.

Events:
    put      subject: job, value: 1 if it kills its workers
    process  subject: job
    dead     subject: job, found among the dead letters at the end
    left     value: jobs that were still in the queue at the end
"""

from collections import Counter
from typing import Any

from topologies.drills.workloads.judgement import EXAMPLES, Facts, Finding, at, lost, measured, unknown
from topologies.drills.workloads.player import Crashed, Instance, Player, WorkloadSettings
from topologies.drills.workloads.workload import Workload
from topologies.recipes.job_queue import Job, JobQueue
from topologies.recipes.request import Client, as_text
from topologies.util.plural import plural
from topologies.util.waiting import Deadline

QUEUES = 3
VISIBILITY_SECONDS = 1.0
WORK_SECONDS = 0.02
PRODUCER_ONE_IN = 3
POISON = "poison"
POISON_CYCLE, POISON_AT = 40, 7
CRASH_CYCLE, CRASH_BEFORE_WORK, CRASH_BEFORE_ACK = 25, 3, 9
"""Of every CRASH_CYCLE jobs that a worker takes, it crashes at these."""
EMPTY_SECONDS = 20.0


class QueuePlayer(Player):
    instances = 6
    steps_per_second = 12

    def __init__(self, name: str, settings: WorkloadSettings) -> None:
        super().__init__(name, settings)
        self.taken: Counter[int] = Counter()

    def queue(self, client: Client, name: str) -> Any:
        return JobQueue(client, name, self.wait, VISIBILITY_SECONDS, prefix=self.prefix)

    def start_instance(self, instance: Instance) -> Any:
        return [self.queue(instance.client, name) for name in self.tags[:QUEUES]]

    def step(self, instance: Instance) -> None:
        queue = instance.state[instance.steps % QUEUES]
        if instance.number % PRODUCER_ONE_IN == 0:
            is_poison = instance.steps % POISON_CYCLE == POISON_AT
            job_id = f"{instance.number}-{instance.steps}"
            instance.until_acknowledged("put", job_id, lambda: queue.put(job_id, POISON if is_poison else "work"), int(is_poison))
        else:
            self.work(instance, queue)

    def work(self, instance: Instance, queue: Any) -> None:
        job = queue.take(f"{instance.name}-{instance.restarts}")
        if job is None:
            return
        start = self.now()
        if job.body == POISON:
            raise Crashed
        self.taken[instance.number] += 1
        number = self.taken[instance.number] % CRASH_CYCLE
        instance.sleep(WORK_SECONDS * instance.random.random())
        if number == CRASH_BEFORE_WORK:
            raise Crashed
        instance.record("process", job.id, start)
        if number == CRASH_BEFORE_ACK:
            raise Crashed
        queue.ack(job)

    def read_back(self, instance: Instance) -> None:
        """Works off what is left in the queues: every job is processed now, or becomes a dead letter."""
        for name in self.tags[:QUEUES]:
            queue = self.queue(instance.client, name)
            deadline = Deadline("an empty queue", EMPTY_SECONDS)
            while queue.size() and deadline.pause():
                self.work_off(instance, queue)
            for job_id in queue.dead_letters():
                instance.record("dead", job_id, self.now())
            if left := queue.size():
                instance.record("left", "", self.now(), left)

    def work_off(self, instance: Instance, queue: Any) -> None:
        while job := queue.take(instance.name):
            if job.body != POISON:
                instance.record("process", job.id, self.now())
                queue.ack(job)


def judge(facts: Facts) -> Finding:
    """Was every acknowledged job processed at least once, or is it a dead letter?"""
    put = {event.subject: event for event in facts.acknowledged("put")}
    processed = Counter(event.subject for event in facts.of("process"))
    dead = {event.subject for event in facts.of("dead")}
    gone = [event for job, event in put.items() if job not in processed and job not in dead]
    twice = sum(count - 1 for count in processed.values())
    left = sum(event.value for event in facts.of("left"))
    sentence = (
        f"{len(gone):,} of {plural(len(put), 'acknowledged job')} lost, {twice:,} delivered twice, "
        f"{plural(len(dead), 'dead letter')}" + (f"; {left:,} could not be worked off" if left else "")
    )
    if not put:
        outcome = unknown("lost", "no job was acknowledged")
    elif not processed and not gone:
        outcome = unknown("lost", "no job was processed")
    elif left:
        outcome = unknown("lost", f"{plural(left, 'job')} could not be worked off in time")
    else:
        text = f"{len(gone):,} of {plural(len(put), 'acknowledged job')} lost"
        outcome = lost(facts, "lost", [event.end for event in gone], text)
    outcomes = (outcome, measured("delivered twice", twice, f"{plural(twice, 'job')} delivered twice"))
    details = tuple(f"job {event.subject}, acknowledged at {at(event.end)}" for event in gone[:EXAMPLES])
    figures = {"jobs": len(put), "lost": len(gone), "delivered_twice": twice, "dead_letters": len(dead), "left": left}
    return Finding(sentence, outcomes, figures, details, tuple(event.end for event in gone))


class NaiveQueue:
    """RPUSH and LPOP. A popped job exists nowhere else: when its worker dies or the reply is lost, the job is gone."""

    def __init__(self, client: Client, name: str, prefix: str) -> None:
        self._client = client
        self._key = f"{prefix}:{{{name}}}"

    def put(self, job_id: str, body: str) -> None:
        self._client.rpush(self._key, f"{job_id} {body}")

    def take(self, _worker: str) -> Job | None:
        popped = self._client.lpop(self._key)
        if popped is None:
            return None
        job_id, _, body = as_text(popped).partition(" ")
        return Job("", job_id, body)

    def ack(self, _job: Job) -> None:
        """The job was removed when it was taken."""

    def size(self) -> int:
        return int(self._client.llen(self._key))

    def dead_letters(self) -> list[str]:
        return []


class NaiveQueuePlayer(QueuePlayer):
    def queue(self, client: Client, name: str) -> Any:
        return NaiveQueue(client, name, self.prefix)


WORKLOADS = (
    Workload("queue", "Job queue on a stream with a consumer group", QueuePlayer, judge),
    Workload("queue-careless", "Job queue by RPUSH and LPOP", NaiveQueuePlayer, judge, naive_version_of="queue"),
)
