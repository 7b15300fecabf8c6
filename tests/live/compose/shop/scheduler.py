"""A scheduler like RedBeat: it renews a long lock, exits at the first error, and then tries to release the lock."""

import os
import signal
import sys
import time

import redis

LOCK_SECONDS = 1500

signal.signal(signal.SIGTERM, lambda *_: sys.exit())
lock = redis.Redis.from_url(os.environ["QUEUE_URL"]).lock("scheduler", timeout=LOCK_SECONDS)
lock.acquire()
try:
    while True:
        lock.reacquire()
        print("tick", time.time_ns(), flush=True)
        time.sleep(0.1)
finally:
    signal.signal(signal.SIGTERM, signal.SIG_IGN)
    time.sleep(float(os.environ.get("CLEANUP_SECONDS", "0")))
    lock.release()
