"""A Celery application whose scheduler, RedBeat, keeps its schedule and its lock in Redis."""

import os
import time

from celery import Celery

app = Celery("jobs", broker=f"redis://:{os.environ['SECRET']}@redis/1")
app.conf.beat_schedule = {"tick": {"task": "jobs.tick", "schedule": 1.0}}
app.conf.beat_max_loop_interval = 5
app.conf.redbeat_lock_timeout = 25  # a scheduler that exits while writes are refused leaves its lock behind


@app.task
def tick():
    print(f"tick-{time.time_ns()}")
