"""RQ: jobs are enqueued, worked off by a worker of their own, and answered."""

import operator
from multiprocessing import Process

from measure import measure
from patience import primary
from rq import Queue, Retry, Worker


def work() -> None:
    # A worker waits worker_ttl - 5 seconds for an answer, at least 11. By default that is 415, even if the primary hangs.
    Worker(["shop"], connection=primary(), worker_ttl=16).work(logging_level="WARNING")


def multiply() -> None:
    job = queue.enqueue(operator.mul, 6, 7, retry=Retry(max=3))  # done again if its worker was lost
    for _ in range(60):
        if result := job.latest_result(timeout=1):  # shorter than the connection's own limit
            assert result.return_value == 42
            return
    raise TimeoutError(f"job {job.id} has no result")


if __name__ == "__main__":  # the worker's process imports this file
    queue = Queue("shop", connection=primary())
    Process(target=work).start()
    measure(multiply)
