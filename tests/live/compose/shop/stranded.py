"""Prints the jobs that a worker has taken from the queue, but never started. RQ later files them as failed."""

import os

import redis
from rq import Queue

queue = Queue(connection=redis.Redis.from_url(os.environ["QUEUE_URL"]))
for job_id in (*queue.intermediate_queue.get_job_ids(), *queue.failed_job_registry.get_job_ids()):
    job = queue.fetch_job(job_id)
    if job and job.started_at is None:
        print(*job.args)
