"""The supervisor of a node in real containers (docs/decisions/node-supervisor.md)."""

import contextlib
import os
import signal
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path

import pytest

from tests.live.busybox_image import busybox_image
from tests.live.crashes import Crashes
from tests.live.faults import kill_servers, server_process
from tests.live.harness import engine as docker
from tests.live.releases import check_out
from tests.live.sandboxes import running_stack
from tests.waiting import wait_until
from topologies.docker.volumes.copy_to_volume import archive
from topologies.docker.volumes.volume_files import read_from
from topologies.errors import Unreachable
from topologies.plan.config_files import CONFIG, shared_files
from topologies.servers.node_connections import Fleet
from topologies.throwaway import stack as throwaway

RELEASES = {"0.4": "da0b7378", "0.5": "db58cc28", "0.7": "29196000", "0.8": "a1bdad98"}
REDIS, VALKEY = {"name": "redis", "version": "8.8"}, {"name": "valkey", "version": "9.1"}
ON_VALKEY = pytest.param(VALKEY, id="valkey", marks=pytest.mark.full)
on_both_engines = pytest.mark.parametrize("engine", [pytest.param(REDIS, id="redis"), ON_VALKEY])
on_redis = pytest.mark.parametrize("engine", [REDIS], ids=["redis"])
"""For tests whose subject is the shell or an older script, and not the server's behaviour."""
LOAD_SCRIPTS = "config=/config/$(uname -n) scripts=/config/scripts shared=/config/data; . $config/node.env; . $scripts/load.sh"
KILL_LOOPS = """
server=$(cat /proc/[0-9]*/stat 2>/dev/null | grep -m 1 -e '-server) ')
set -- $server
for process in /proc/[0-9]*; do
    [ "$process" != "/proc/$4" ] && [ "$process" != /proc/$$ ] || continue
    case $(tr '\\000' ' ' 2>/dev/null < "$process/cmdline") in "sh /config/scripts/"*) kill -KILL "${process#/proc/}" ;; esac
done
true
"""


@pytest.fixture
def held():
    with contextlib.ExitStack() as held:
        yield held


@pytest.fixture
def create(tmp_path, pytestconfig, engine, held):
    def create(topology: str, **fields) -> Crashes:
        spec = {"topology": topology, "memory": {"maxmemory": "64mb"}, "engine": engine, **fields}
        crashes = Crashes(held.enter_context(running_stack("supervisor", spec, tmp_path, pytestconfig)))
        held.callback(lambda: print(crashes.logs()))
        return held.enter_context(crashes.under_load())

    return create


def log_of(stack: Crashes, name: str) -> str:
    return stack.stack.container(name).logs().decode(errors="replace")


def await_log(stack: Crashes, name: str, text: str) -> None:
    wait_until(f"`{text}` in the log of {name}", lambda: "" if text in log_of(stack, name) else "missing", 60, 0.5)


def check_health_until(stack: Crashes, name: str, text: str) -> None:
    """Run the health check, as Docker would within a minute."""
    container = stack.stack.container(name)

    def missing() -> str:
        container.exec_run(container.attrs["Config"]["Healthcheck"]["Test"][1:])
        return "" if text in log_of(stack, name) else "missing"

    wait_until(f"`{text}` in the log of {name}", missing, 60, 0.5)


def crash(stack: Crashes, name: str) -> str:
    with stack.crashing(name) as said:
        kill_servers(stack.stack, [stack.inventory.node(name)])
    return said[0]


def hand_over(stack: Crashes, name: str) -> None:
    stack.crashed.append(name)
    stack.stack.container(name).restart()
    assert "handed over to" in log_of(stack, name)


def named_by_sentinels(stack: Crashes) -> set[str]:
    service = stack.inventory.sentinel.service
    return {
        stack.inventory.at(stack.ask(name, "SENTINEL", "get-master-addr-by-name", service)[0]).name for name in stack.sentinels
    }


@on_redis
@pytest.mark.parametrize(("topology", "rounds"), [("replication", 8), ("sentinel", 2), ("cluster", 1)])
def test_nodes_that_stop_at_once_start_again_with_one_primary(create, topology, rounds):
    stack = create(topology, replicas=1)
    for number in range(rounds):
        primary = stack.writer()
        stack.crashed.append(primary)
        containers = {name: stack.stack.container(name) for name in stack.nodes}
        with ThreadPoolExecutor(len(containers)) as pool:
            first = pool.submit(containers.pop(primary).stop)
            time.sleep(0.02 * number)  # so the signals of the others meet different steps of the handover
            list(pool.map(lambda container: container.stop(), containers.values()))
            first.result()
        if topology == "replication":
            files = [read_from(stack.stack.container(name), "server.conf") for name in stack.data_nodes]
            assert sum("replicaof" not in text for text in files) == 1
        stack.start(*stack.nodes)
        stack.await_healthy()
    stack.check()


@on_redis
def test_a_leader_that_wakes_late_leaves_the_true_primary_alone(create):
    stack = create("sentinel")
    first, replicas = stack.writer(), stack.replicas()
    container = stack.stack.container(first)
    group = os.getpgid(server_process(stack.stack, first))
    with Fleet(stack.access) as fleet:
        links = [fleet.links[name] for name in replicas]
        kill_servers(stack.stack, [stack.inventory.node(first)])
        with contextlib.suppress(Unreachable):  # the promotion closes these connections
            wait_until("a promotion", lambda: "" if any(link.ask("ROLE")[0] == "master" for link in links) else "none", 30, 0.001)
        os.killpg(group, signal.SIGSTOP)
    container.pause()
    os.killpg(group, signal.SIGCONT)
    try:
        wait_until("the sentinels", lambda: "" if named_by_sentinels(stack) == {stack.writer()} else "differ", 60, 0.5)
        primary = stack.writer()
        history = stack.ask(primary, "INFO", "replication")
    finally:
        container.unpause()
    await_log(stack, first, "the server crashed")
    stack.await_healthy()
    assert stack.writer() == primary
    assert replication_id(stack.ask(primary, "INFO", "replication")) == replication_id(history)


def replication_id(info: str) -> str:
    return info.partition("master_replid:")[2][:40]


@on_both_engines
@pytest.mark.parametrize("tls", ["off", "preferred"])
def test_a_change_is_never_sent_on_a_new_connection(create, tls):
    stack = create("replication", tls=tls)
    primary, replica = stack.writer(), stack.inventory.node(stack.replicas()[0])
    script = f"""{LOAD_SCRIPTS}; TLS={"tls" if tls != "off" else ""} CHECK_MS=60000
        disconnect() {{ ask admin "$1" $PORT CLIENT KILL USER admin >/dev/null; }}
        change {replica.address} $PORT disconnect 'CONFIG SET hz 11' 'CONFIG SET hz 12' 'CONFIG SET hz 13' || echo refused
        ask admin {replica.address} $PORT CONFIG GET hz
        change {replica.address} $PORT true 'CONFIG SET no-such-parameter 1' || echo failed
        change {replica.address} $PORT true 'CONFIG SET hz 14' && ask admin {replica.address} $PORT CONFIG GET hz"""
    assert stack.run(primary, script).split() == ["refused", "hz", "10", "failed", "hz", "14"]


@on_both_engines
@pytest.mark.timed
def test_sentinels_with_a_hidden_epoch_vote_and_deaf_ones_are_not_delayed(create):
    stack = create("sentinel")
    service, first = stack.inventory.sentinel.service, stack.inventory.node(stack.writer())
    for name in stack.sentinels:  # as after SENTINEL REMOVE: only the current epoch is high
        peer = dict(zip(*[iter(stack.ask(name, "SENTINEL", "SENTINELS", service)[0])] * 2, strict=True))
        hello = f"{peer['ip']},{peer['port']},{peer['runid']},50,{service},{first.address},6379,0"
        stack.ask(name, "PUBLISH", "__sentinel__:hello", hello)
    said = crash(stack, first.name)
    assert "took over" in said and "leaving" not in said
    stack.await_healthy()

    second, began = stack.writer(), time.monotonic()
    with deaf_sentinels(stack):
        assert "ignored the announcement" in crash(stack, second)
    assert time.monotonic() - began < 2 * stack.inventory.sentinel.failover_timeout_ms / 1000  # for which a voter would abstain
    stack.await_healthy()
    with deaf_sentinels(stack):
        hand_over(stack, third := stack.writer())
    stack.await_healthy()
    assert stack.writer() != third


@contextmanager
def deaf_sentinels(stack):
    """They take no announcement meanwhile. Afterwards they need PUBLISH again, to clear the stale votes of Valkey."""
    for name in stack.sentinels:
        stack.ask(name, "ACL", "SETUSER", "admin", "-publish")
    yield
    for name in stack.sentinels:
        stack.ask(name, "ACL", "SETUSER", "admin", "+publish")


@on_redis
def test_dead_watchers_come_back_and_a_segfault_leaves_no_core(create):
    stack = create("sentinel")
    first = stack.writer()
    for name in (first, stack.sentinels[0]):
        limits = Path(f"/proc/{server_process(stack.stack, name)}/limits").read_text()
        assert limits.partition("Max core file size")[2].split()[:2] == ["0", "0"]
    stack.run(first, "kill -KILL $(cat /tmp/node/record_offsets)")
    await_log(stack, first, "the task record_offsets has died")
    stack.run(first, KILL_LOOPS)
    check_health_until(stack, first, "the watcher has died")
    await_watcher(stack, first)
    with stack.crashing(first) as said:
        os.kill(server_process(stack.stack, first), signal.SIGSEGV)
    assert "took over" in said[0]
    stack.check()
    assert "core" not in stack.run(first, "ls /data")


def await_watcher(stack: Crashes, name: str) -> None:
    stack.run(name, "touch /tmp/now")
    script = "[ /data/last-offset -nt /tmp/now ] && [ /data/pinned/note -nt /tmp/now ] || echo none"
    wait_until("a sample and a review of the files", lambda: stack.run(name, script), 60, 0.5)


@on_both_engines
def test_a_spec_can_ask_for_core_dumps(create):
    stack = create("standalone", limits={"core_dumps": True})
    process = Path(f"/proc/{server_process(stack.stack, stack.writer())}")
    soft, hard = (process / "limits").read_text().partition("Max core file size")[2].split()[:2]
    assert soft == hard != "0"
    assert int((process / "coredump_filter").read_text(), 16)


@on_redis
@pytest.mark.parametrize("topology", ["replication", "sentinel", "cluster"])
def test_a_crash_and_a_handover_with_busybox(create, held, engine, topology, tmp_path_factory):
    image = held.enter_context(busybox_image(tmp_path_factory.mktemp("busybox"), **engine))
    stack = create(topology, engine={**engine, "image": image})
    first = stack.writer()
    assert stack.run(first, "readlink $(command -v sh) && readlink $(command -v sed)").split() == ["/alpine/busybox"] * 2
    if topology in ("sentinel", "cluster"):
        assert "took over" in crash(stack, first)
    else:
        kill_servers(stack.stack, [stack.inventory.node(first)])
        stack.start(first)
        assert stack.writer() == first
    stack.await_healthy()
    hand_over(stack, stack.writer(len(stack.keys)))
    stack.await_healthy()
    assert [line for name in stack.nodes for line in log_of(stack, name).splitlines() if ".sh: " in line] == []


@on_redis
@pytest.mark.parametrize(
    ("release", "topology"),
    [("0.4", "replication"), ("0.4", "cluster"), ("0.5", "sentinel"), ("0.7", "sentinel"), ("0.8", "cluster")],
)
def test_running_nodes_of_earlier_releases_get_the_current_supervisor(create, release, topology, tmp_path_factory, monkeypatch):
    folder = check_out(RELEASES[release], tmp_path_factory.mktemp("release")) / "topologies/node"
    monkeypatch.setattr(
        throwaway, "shared_files", lambda: {f"scripts/{path.name}": path.read_text() for path in folder.glob("*.sh")}
    )
    stack = create(topology, replicas=1)
    docker().api.put_archive(
        f"{stack.stack.container(stack.nodes[0]).name.removesuffix(stack.nodes[0])}carrier", CONFIG, archive(shared_files())
    )
    first = stack.writer()
    for name in stack.data_nodes:
        check_health_until(stack, name, "starting the watcher of the current one")
    assert int(Path(f"/proc/{server_process(stack.stack, first)}/coredump_filter").read_text(), 16) == 0
    await_watcher(stack, first)
    if topology != "replication":
        assert "took over" in crash(stack, first)
        stack.await_healthy()
    hand_over(stack, stack.writer(len(stack.keys)))
    stack.check()
    assert [line for name in stack.nodes for line in log_of(stack, name).splitlines() if ".sh: " in line] == []
