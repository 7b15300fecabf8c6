import os

from redis import Redis
from rq import Queue
from serve import serve

queue = Queue(connection=Redis.from_url(os.environ["REDIS_URL"]))


def request():
    assert queue.enqueue("operator.mul", 6, 7).latest_result(timeout=4).return_value == 42


serve(request)
