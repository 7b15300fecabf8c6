import os

from celery import Celery
from serve import serve

app = Celery("celery_tasks", broker=os.environ["REDIS_URL"], backend=os.environ["REDIS_URL"])


@app.task(name="double")
def double(number):
    return 2 * number


def request():
    assert double.delay(21).get(timeout=10) == 42


if __name__ == "__main__":
    serve(request)
