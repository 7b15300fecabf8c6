"""One table of cases for the ranking of copies, which the Python code and the nodes' scripts must both pass."""

from dataclasses import dataclass, replace

import pytest

from tests.unit.node.test_newer_copy import LATEST, ME, SECOND, THIRD, Node
from tests.unit.observations import PERSISTENCE, inventory_of, server
from topologies.docker.volumes.node_volumes import Position, Volume, parse_volume
from topologies.health.diagnosing.copies import newest_first
from topologies.health.diagnosing.preconditions import needs_consent
from topologies.health.observing.observation import NodeState
from topologies.servers.replies import Replication

INVENTORY = inventory_of("replication")
LOG_BYTES = 5000


@dataclass(frozen=True)
class Replica:
    """Its primary has lost its volume. A stale one has restarted since it was last in sync, `age` seconds ago."""

    offset: int
    keys: int = 5
    age: int = 10
    is_stale: bool = False
    history: str = LATEST

    def state(self, name: str) -> NodeState:
        link = Replication("replica", self.offset, self.history, ME, 6379, link_down_seconds=self.age)
        if self.is_stale:  # it has loaded an append-only file
            link = Replication("replica", 1, name, ME, 6379, has_never_synced=True)
        volume = Volume(age_seconds=self.age, position=Position(self.history, LOG_BYTES, self.offset, self.offset))
        return NodeState(name, info=server(link, self.keys, replace(PERSISTENCE, log_bytes=LOG_BYTES)), volume=volume)


def stale(offset, **fields):
    return Replica(offset, is_stale=True, **fields)


CASES = {
    # The newer replica, the older one, and whether the newer is promoted without a person.
    "the higher offset": (Replica(90_000), Replica(80_000), True),
    "a newer copy with fewer keys": (Replica(90_000, keys=1), Replica(80_000, keys=900), True),
    "in sync, and stale at the same offset": (Replica(90_000), stale(90_000, keys=900), True),
    "in sync, and stale with less": (Replica(90_000), stale(10_000, keys=900, age=600), True),
    "in sync, and empty": (Replica(10_000), stale(90_000, keys=0), True),
    "two stale ones, the newer with fewer keys": (stale(90_000, keys=500), stale(50_000, keys=900, age=600), False),
    "two stale ones whose clocks disagree": (stale(90_000, age=600), stale(50_000), False),
    "a later history that began again at 0": (stale(5_000), stale(90_000, age=600, history="b" * 40), False),
    "stale, and empty": (stale(5_000, age=600), stale(90_000, keys=0), False),
}


@pytest.mark.parametrize("is_first", [True, False])
@pytest.mark.parametrize(("newer", "older", "is_automatic"), CASES.values(), ids=CASES)
class TestEachCase:
    def test_python(self, newer, older, is_automatic, is_first):
        nodes = [newer.state("newer"), older.state("older")][:: 1 if is_first else -1]
        assert (newest_first(nodes)[0].name, needs_consent(nodes, INVENTORY)) == ("newer", not is_automatic)

    def test_the_scripts(self, newer, older, is_automatic, is_first, tmp_path):
        node, addresses = Node(tmp_path), (SECOND, THIRD)[:: 1 if is_first else -1]
        for address, replica in zip(addresses, (newer, older), strict=True):
            offset, down = (1, -1) if replica.is_stale else (replica.offset, replica.age)
            node.replica(address, offset, replica.history, down, replica.keys)
        chosen = node.run('first_judged newer "$(judge_copies nothing "$(copy_views "$PEERS")")"').stdout.split()
        assert chosen == ([addresses[0]] if is_automatic else [])


def test_a_stale_copy_that_is_clearly_ahead_of_a_replica_in_sync_needs_a_person():
    """The servers and the scripts would promote the replica in sync; docs/limits.md says so."""
    nodes = [Replica(10_000, age=600).state("cut off"), stale(90_000).state("restarted")]
    assert (newest_first(nodes)[0].name, needs_consent(nodes, INVENTORY)) == ("restarted", True)


def test_writes_since_the_last_sample_count_and_so_does_a_lost_end_of_the_log():
    def with_log(name, grown):
        node = stale(90_000).state(name)
        return replace(node, info=replace(node.info, persistence=replace(PERSISTENCE, log_bytes=LOG_BYTES + grown)))

    nodes = [with_log("cut short", -2000), with_log("as sampled", 0), with_log("grown", 2000)]
    assert [node.name for node in newest_first(nodes)] == ["grown", "as sampled", "cut short"]


@pytest.mark.parametrize(
    ("printed", "volume"),
    [
        ("free 2\nnow 100\nwritten 40 90\nhistory abc 70 5 6 7 0", Volume(False, 2048, 30, Position("abc", 5, 6, 7))),
        ("free 0\nnow 100\nwritten 90\nhistory abc 70", Volume(False, 0, 10)),
        ("free\nnow 100\nwritten\n", Volume()),
    ],
    ids=["touched by a start", "a record that was cut short", "empty"],
)
def test_what_a_volume_tells(printed, volume):
    assert parse_volume(printed) == volume
