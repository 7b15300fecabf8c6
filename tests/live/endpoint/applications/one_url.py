"""Knows one URL and the certificate authority. For each line of its input, it adds to a set and prints its size."""

import json
import sys

import redis
from redis.backoff import ConstantBackoff
from redis.retry import Retry

connection = json.loads(sys.stdin.readline())
client = redis.Redis.from_url(
    connection["url"],
    ssl_ca_data=connection["ca"],
    ssl_check_hostname=True,
    socket_connect_timeout=1,
    socket_timeout=2,
    retry=Retry(ConstantBackoff(0.5), 40),
    retry_on_error=[redis.ResponseError],
)
for line in sys.stdin:
    client.sadd(sys.argv[1], line)
    print(client.scard(sys.argv[1]), flush=True)
