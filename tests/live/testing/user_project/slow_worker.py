"""A worker that starts slowly, and exits with 0 once another server answers than at its first connection."""

import os
import time

import redis
from redis.backoff import ConstantBackoff
from redis.retry import Retry

time.sleep(8)
client = redis.Redis.from_url(os.environ["REDIS_URL"], socket_timeout=1, retry=Retry(ConstantBackoff(0.2), 300))
first_server = client.info()["run_id"]
while client.info()["run_id"] == first_server:
    time.sleep(0.05)
