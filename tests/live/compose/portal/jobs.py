"""A Celery application whose scheduler, RedBeat, keeps its schedule and its lock in Redis."""

import os
import time

from celery import Celery

app = Celery("jobs", broker=f"redis://:{os.environ['SECRET']}@redis/1")
app.conf.beat_schedule = {"tick": {"task": "jobs.tick", "schedule": 1.0}}


@app.task
def tick():
    print(f"tick-{time.time_ns()}")
