"""RQ: python rq_jobs.py URL"""

import operator
import sys

from redis import Redis
from rq import Queue, SimpleWorker, Worker

connection = Redis.from_url(sys.argv[1])
queue = Queue("frameworks", connection=connection)
jobs = [queue.enqueue(operator.mul, 6, number) for number in range(10)]
worker = SimpleWorker([queue], connection=connection)
assert worker.work(burst=True)
assert [job.return_value() for job in jobs] == [6 * number for number in range(10)]
assert Worker.count(connection=connection) == 0
queue.empty()  # type: ignore[no-untyped-call]
print("ok")
