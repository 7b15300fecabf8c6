"""Celery with broker and results on Redis: tasks are sent, worked off and answered.

These settings find the new primary, but a failover can still hit a task that is under way. Its caller may get an error or no
result, and the task may wait for the broker's `visibility_timeout`. The worker of Celery 5.7.0 can even exit. So give every `get`
a timeout, and run workers under something that restarts them.
"""

from urllib.parse import quote

from celery import Celery
from celery.contrib.testing.worker import start_worker
from measure import measure
from patience import connection, login, sentinels, to

user = f"{connection['username']}:{quote(connection['password'], safe='')}"
url = ";".join(f"sentinel://{user}@{host}:{port}/0" for host, port in sentinels)
options = {"master_name": to["service"], "sentinel_kwargs": login, "socket_timeout": 5, "retry_on_timeout": True}

app = Celery("shop", broker=url, backend=url)
app.conf.update(
    broker_transport_options=options,
    result_backend_transport_options=options,
    task_acks_late=True,  # a task whose worker lost its connection is done again
    broker_connection_retry_on_startup=True,
    broker_connection_max_retries=None,
    task_publish_retry_policy={"max_retries": 100, "interval_start": 0.1, "interval_step": 0, "interval_max": 0.25},
)


@app.task
def double(number: int) -> int:
    return 2 * number


with start_worker(app, perform_ping_check=False, pool="threads", concurrency=2):
    measure(lambda: double.delay(21).get(timeout=60))
