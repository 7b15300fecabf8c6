"""Clients that know one URL, and never repeat a command."""

import contextlib
import threading
import time
from collections import Counter

import redis
from redis.backoff import NoBackoff
from redis.retry import Retry

from tests.waiting import wait_until
from topologies.health.observing.observation import observe_stack
from topologies.operations.converge.hand_back import sole_primary

SECONDS = 60


def client_of(stack, name="url", **options):
    connection = stack.outputs()["connection"]
    trust = {"ssl_ca_data": connection["ca"], "ssl_check_hostname": True} if "ca" in connection else {}
    timeouts = {"socket_timeout": SECONDS, "socket_connect_timeout": SECONDS}
    options = {**timeouts, "decode_responses": True, "retry": Retry(NoBackoff(), 0), **trust, **options}
    return redis.Redis.from_url(connection["host"][name], **options)


def primary_of(access):
    return sole_primary(observe_stack(access))


def node_of(client, access):
    """The node that a client is connected to."""
    run_id = client.info("server")["run_id"]
    return next(node.name for node in observe_stack(access).nodes if node.info and node.info.run_id == run_id)


@contextlib.contextmanager
def undisturbed_subscriber(stack):
    """It is silent during the block, and still gets a message after it."""
    with client_of(stack).pubsub() as subscriber:
        subscriber.subscribe("news")
        assert subscriber.get_message(timeout=SECONDS)["type"] == "subscribe"
        yield
        assert client_of(stack).publish("news", "still there") == 1
        assert subscriber.get_message(timeout=SECONDS)["data"] == "still there"


class Writers:
    """Threads that write keys of their own. The last one opens a connection for each write, as PHP applications do."""

    def __init__(self, stack, count=4):
        self.acknowledged, self.errors, self.longest_pause = [], Counter(), 0.0
        self._client, self._stop, self._last = client_of(stack), threading.Event(), time.monotonic()
        self._threads = [
            threading.Thread(target=self._write, args=(client_of(stack), number == count - 1)) for number in range(count)
        ]

    def __enter__(self):
        for thread in self._threads:
            thread.start()
        self._last = time.monotonic()
        return self

    def __exit__(self, *_error):
        self._stop.set()
        for thread in self._threads:
            thread.join()

    def go_on(self, count=200):
        """Wait for further acknowledged writes."""
        goal = len(self.acknowledged) + count
        wait_until("writes", lambda: "" if len(self.acknowledged) >= goal else f"errors: {dict(self.errors)}", SECONDS)

    def lost(self):
        return [key for key, value in zip(self.acknowledged, self._client.mget(self.acknowledged), strict=True) if not value]

    def _write(self, client, reconnects):
        while not self._stop.wait(0.002):
            key = f"{threading.get_ident()}:{time.monotonic_ns()}"
            try:
                client.set(key, 1)
            except redis.RedisError as error:
                self.errors[str(error).split()[0] if type(error) is redis.ResponseError else type(error).__name__] += 1
                continue
            now = time.monotonic()
            self.longest_pause, self._last = max(self.longest_pause, now - self._last), now
            self.acknowledged.append(key)
            if reconnects:
                client.connection_pool.disconnect()
