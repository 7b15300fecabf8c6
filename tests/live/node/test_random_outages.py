"""Nodes are away for a while, all are killed, and they return in any order and at any pace: no confirmed write is destroyed."""

import random
import time

import pytest

from tests.live.faults import kill_servers
from tests.live.ledger import wait_until_durable
from tests.live.outages import SPECS, Outages
from tests.live.sandboxes import running_stack
from tests.waiting import wait_until
from topologies.data.data_files import find_data_files
from topologies.operations.switchover import switchover

pytestmark = pytest.mark.full

SEEDS = range(2)
PAUSES_SECONDS = (0, 0, 0.3, 1)
LONG_PAUSE_SECONDS = 6
"""Longer than a failover takes, and than a primary waits for silent peers."""


@pytest.fixture(scope="module", params=SPECS)
def shared(request, tmp_path_factory):
    with running_stack("outages", SPECS[request.param], tmp_path_factory.mktemp("outages"), request.config) as stack:
        yield Outages(stack)


@pytest.fixture
def outages(shared):
    shared.reset()
    yield shared
    print(shared.logs())


@pytest.fixture
def failover_on_crash(outages):
    """Turn it on in spite of `fsync: always`, which these tests need to account for every write."""
    for name in outages.data_nodes:
        outages.run(name, "rm -f /data/last-crash")
    outages.edit_volume(outages.data_nodes[0], "/config", "sed -i /FAILOVER_ON_CRASH/s/no/yes/ node-*/node.env")
    yield
    outages.edit_volume(outages.data_nodes[0], "/config", "sed -i /FAILOVER_ON_CRASH/s/yes/no/ node-*/node.env")


def take_nodes_away(outages: Outages, chance: random.Random, seed: int) -> None:
    primaries = outages.primaries()
    by_role = sorted(outages.data_nodes, key=lambda name: name not in primaries)
    for turn, name in enumerate(chance.sample(by_role, chance.randint(1, 2))):
        how, pause = chance.choice(("kill", "kill", "stop")), chance.choice((0.3, 3))
        print(f"{how} {name}; primaries: {outages.primaries()}")
        getattr(outages.stack.container(name), how)()
        if outages.inventory.topology != "replication":
            time.sleep(pause)
        elif turn == 0 and not outages.primaries():
            switchover(outages.access, takeover=True, report=print)
        outages.write(f"{seed}-without-{name}")


def bring_nodes_back(outages: Outages, chance: random.Random, seed: int) -> None:
    order = chance.sample(outages.nodes, len(outages.nodes))
    late = chance.choice([name for name in order[1:] if name in outages.data_nodes])
    for name in order:
        time.sleep(pause := LONG_PAUSE_SECONDS if name == late else chance.choice(PAUSES_SECONDS))
        outages.write(f"{seed}-before-{name}")
        print(f"start {name} after {pause} s; primaries: {outages.primaries()}")
        outages.start(name)


def choose_between_two_primaries(outages: Outages, chance: random.Random) -> None:
    """Plain replication leaves that to a person. This one tosses a coin."""
    for name in outages.data_nodes:
        outages.await_node(name, lambda node: node.reachable and not node.loading)
    if len(primaries := outages.primaries()) > 1:
        winner = outages.inventory.node(chance.choice(primaries))
        print(f"choose {winner.name} of {primaries}")
    else:
        (winner,) = map(outages.inventory.node, primaries)
    for name in outages.data_nodes:
        outages.ask(name, "REPLICAOF", *(("NO", "ONE") if name == winner.name else (winner.address, winner.port)))
        outages.ask(name, "CONFIG", "REWRITE")


@pytest.mark.parametrize("seed", SEEDS)
def test_every_confirmed_write_is_served_or_kept(outages: Outages, seed: int, tmp_path) -> None:
    chance = random.Random(f"{outages.inventory.topology}-{seed}")  # noqa: S311 - repeatable on purpose
    on_all_nodes = outages.write(f"{seed}-healthy")
    assert on_all_nodes
    wait_until_durable(outages.access)

    take_nodes_away(outages, chance, seed)
    outages.kill(*outages.nodes)
    bring_nodes_back(outages, chance, seed)
    if outages.inventory.topology == "replication":
        choose_between_two_primaries(outages, chance)
    assert_served_or_kept(outages, on_all_nodes, tmp_path)


@pytest.mark.usefixtures("failover_on_crash")
@pytest.mark.parametrize("seed", SEEDS)
@pytest.mark.parametrize("shared", ["sentinel", "cluster"], indirect=True)
def test_an_outage_in_the_middle_of_a_failover_on_crash(outages: Outages, seed: int, tmp_path) -> None:
    chance = random.Random(f"crash-{outages.inventory.topology}-{seed}")  # noqa: S311 - repeatable on purpose
    on_all_nodes = outages.write(f"crash-{seed}-healthy")
    wait_until_durable(outages.access)
    primary = chance.choice(outages.primaries())
    wait_until("a health check", lambda: outages.run(primary, "[ -s /data/last-offset ] || echo none"), 30, 0.5)

    kill_servers(outages.stack, [outages.inventory.node(primary)])
    time.sleep(chance.uniform(0, 0.4))
    outages.kill(primary)
    outages.write(f"crash-{seed}-without-{primary}")
    outages.kill(*outages.nodes)
    bring_nodes_back(outages, chance, seed + len(SEEDS))
    assert_served_or_kept(outages, on_all_nodes, tmp_path)


def assert_served_or_kept(outages: Outages, on_all_nodes: set[str], tmp_path) -> None:
    outages.settle()
    unserved = outages.unserved()
    print(f"{len(outages.confirmed)} writes confirmed, {len(unserved)} not served: {sorted(unserved)[::30]}")
    assert not unserved & on_all_nodes
    folders = outages.copy_kept_files(tmp_path) if unserved else []
    kept = b"".join(path.read_bytes() for folder in folders for path in find_data_files(folder).paths)
    assert {key for key in unserved if key.encode() not in kept} == set()
