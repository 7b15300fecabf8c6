"""Plain servers on loopback, alone or behind Sentinel, HAProxy or Envoy, with the shell lines that break them."""

import re
from collections.abc import Callable
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass

from tests.drills.calibration.witness import KEYS, ask
from tests.drills.plain_servers import PROXY_IMAGE, docker
from tests.live.envoy import envoy
from tests.live.loopback import LOOPBACK, free_port, redis_program, redis_server
from tests.waiting import wait_until

DURABLE = ("appendonly yes", "appendfsync always")
SHOP = "user shop on nopass ~* &* +@all -@dangerous"
"""The usual login of an application, which lacks INFO."""


@dataclass(frozen=True)
class Setup:
    """`port` is for the drill, and `find_primary` gives the one for a client. `words` are for the shell lines of a case.

    `keys` are for the witness.
    """

    port: int
    find_primary: Callable[[], int]
    words: dict[str, str]
    keys: tuple[str, ...] = KEYS


def cli(port):
    return f"{redis_program('redis-cli')} -p {port}"


def words_for(port):
    info = dict(re.findall(r"(\w+):(.*)\r", ask(port, "INFO", "server")))
    pid = info["process_id"]
    return {
        "cli": cli(port),
        "kill": f"kill -9 {pid}",
        "freeze": f"kill -STOP {pid}",
        "thaw": f"kill -CONT {pid}",
        "start": f"{redis_program('redis-server')} {info['config_file']} --daemonize yes --pidfile redis.pid",
    }


def wait_for(port, words, expected):
    def missing():
        with suppress(OSError):
            if expected in str(ask(port, *words)):
                return ""
        return "not yet"

    wait_until(f"{words} to show {expected}", missing, 60)


@contextmanager
def restartable_server(*lines):
    with redis_server(SHOP, *lines) as port:
        try:
            yield port
        finally:
            with suppress(OSError):
                ask(port, "SHUTDOWN", "NOSAVE")


@contextmanager
def replicated():
    with restartable_server() as primary, restartable_server(f"replicaof {LOOPBACK} {primary}") as replica:
        wait_for(replica, ("INFO", "replication"), "master_link_status:up")
        yield primary, replica


@contextmanager
def one_server(*lines):
    with restartable_server(*lines) as port:
        yield Setup(port, lambda: port, words_for(port))


@contextmanager
def sentinel():
    with replicated() as (primary, _):
        watch = (f"sentinel monitor main {LOOPBACK} {primary} 1", "sentinel down-after-milliseconds main 2000")
        with redis_server(*watch, is_sentinel=True) as port:
            wait_for(port, ("SENTINEL", "REPLICAS", "main"), "'master-link-status', 'ok'")
            words = {**words_for(primary), "sentinel": cli(port)}
            yield Setup(port, lambda: int(ask(port, "SENTINEL", "GET-MASTER-ADDR-BY-NAME", "main")[1]), words)


@contextmanager
def haproxy():
    """It sends clients to the replica while the primary is down."""
    with replicated() as (primary, replica):
        port = free_port()
        configuration = (
            f"listen redis\n mode tcp\n bind {LOOPBACK}:{port}\n timeout connect 1s\n timeout client 1m\n timeout server 1m\n"
            f" default-server check inter 300ms fall 1 rise 1\n server one {LOOPBACK}:{primary}\n"
            f" server two {LOOPBACK}:{replica} backup\n"
        )
        script = 'echo "$0" > /tmp/haproxy.cfg; PATH=$PATH:/usr/sbin exec timeout 600 haproxy -f /tmp/haproxy.cfg'
        container = docker("run", "-d", "--rm", "--network=host", "--entrypoint=sh", PROXY_IMAGE, "-c", script, configuration)
        try:
            wait_for(port, ("PING",), "PONG")
            yield Setup(port, lambda: port, {**words_for(primary), "replica": cli(replica)})
        finally:
            docker("rm", "-f", container)


def keys_of_every_shard(proxy_port, ports):
    """Envoy spreads keys by the ports of the servers, which are random. So any fixed keys could all miss the broken shard."""
    for number in range(200):
        ask(proxy_port, "SADD", f"witness:{number}", "old")
    shards = [ask(port, "KEYS", "witness:*") for port in ports]
    assert all(shards)
    return tuple(key for keys in shards for key in keys[:5])


@contextmanager
def behind_envoy(version, op_timeout=5.0):
    """Three shards. The shell lines break the second."""
    with ExitStack() as running:
        ports = [running.enter_context(restartable_server("appendonly yes")) for _ in range(3)]
        port = running.enter_context(envoy(version, ports, op_timeout))
        yield Setup(port, lambda: port, words_for(ports[1]), keys_of_every_shard(port, ports))
