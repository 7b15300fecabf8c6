"""Each write command of each tested engine, sent while its slot moves, has the effect that it has without a move."""

import re
from collections import deque
from concurrent.futures import ThreadPoolExecutor
from itertools import cycle

import pytest
from redis.crc import key_slot

from tests.live.bare_cluster import FIRST_PORT, bare_cluster
from tests.live.data.bare_servers import connected
from tests.live.data.every_write import ON_KEYS, commands_of, read_contents
from tests.waiting import wait_until
from topologies.migration.target import stack_as_source
from topologies.operations.reshard import key_mover
from topologies.operations.reshard.move_slots import carry_out
from topologies.operations.reshard.proposal import propose
from topologies.servers.server_connection import Refused
from topologies.spec.engine_versions import TESTED

pytestmark = pytest.mark.live

SOURCE, TARGET = "node-1-1", "node-2-1"
TAGS = [tag for number in range(400) if key_slot((tag := f"t{number}").encode()) < 5000]
SCRIPT = ON_KEYS.replace("SPOP @;", "SADD @5 a; SPOP @5;")
"""Without chance."""
LEFT_OUT = {"FUNCTION", "MIGRATE"}
"""They act on the node that gets them, whichever slots it has."""
DEPENDS_ON_TIME = re.compile(r"\b\d{13}\b|(?<=iids-tracked', )\d+")
"""Points in time, which MIGRATE shifts by milliseconds, and the number of a stream's producer ids that have not expired."""
OLD_KEYS = 100
SNAPSHOT_SECONDS = 6
CASES = [
    *((release.name, release.version, 1, "keys") for release in TESTED),
    ("redis", "8.8", 1, None),
    ("valkey", "9.1", 1, None),
    ("valkey", "9.1", 2, None),
]


class Writer:
    """Sends the commands of each line in their order, and follows redirections as a cluster client does."""

    def __init__(self, nodes, databases, left_out):
        self._nodes = nodes
        self.lines = {}
        for number, words, may_be_refused in commands_of(nodes[0], SCRIPT, "none:0", TAGS):
            if words[0] not in left_out:
                for database in range(databases):
                    self.lines.setdefault((number, database), deque()).append((words, may_be_refused))
        self.told_to_wait = []

    @property
    def is_done(self):
        return not any(self.lines.values())

    def send_one_of_each_line(self):
        for line in self.lines:
            if line not in self.told_to_wait:
                self._send_next(line)

    def send_all(self):
        while not self.is_done:
            self.send_one_of_each_line()
            assert not self.told_to_wait

    def try_again(self):
        lines, self.told_to_wait = self.told_to_wait, []
        for line in lines:
            self._send_next(line)
        assert not self.told_to_wait

    def _send_next(self, line):
        if not self.lines[line]:
            return
        words, may_be_refused = self.lines[line][0]
        reply = self._follow(line[1], words)
        if isinstance(reply, Refused) and "rehashing" in str(reply):
            self.told_to_wait.append(line)
            return
        assert may_be_refused or not isinstance(reply, Refused), f"{words[:9]}: {reply}"
        self.lines[line].popleft()

    def _follow(self, database, words):
        node, asking = self._nodes[0], []
        for _ in range(4):
            reply = node.try_all([("SELECT", database), *asking, words])[-1]
            redirection = re.fullmatch(r"(MOVED|ASK) \d+ .*:(\d+)", str(reply)) if isinstance(reply, Refused) else None
            if not redirection:
                return reply
            node = self._nodes[int(redirection[2]) - FIRST_PORT]
            asking = [("ASKING",)] if redirection[1] == "ASK" else []
        pytest.fail(f"{words[:9]} is redirected again and again")


def start_over(nodes, databases):
    nodes[0].ask_all([("FLUSHALL",), ("CONFIG", "RESETSTAT")])
    for database in range(databases):
        nodes[0].ask_all([("SELECT", database), *(("SET", f"{{{TAGS[0]}}}old:{n}", n) for n in range(OLD_KEYS))])


def contents(nodes, databases):
    found = {}
    for database in range(databases):
        for key, value in read_contents(*nodes, database=database).items():
            shown = sorted(value[1].items()) if isinstance(value, tuple) and isinstance(value[1], dict) else value
            found[database, key] = DEPENDS_ON_TIME.sub("…", repr(shown))
    return found


def write_during_atomic_migration(access, nodes, proposal, writer):
    """The source's snapshot is slowed down, so that all writes have to be passed on after it."""
    nodes[0].ask("CONFIG", "SET", "rdb-key-save-delay", SNAPSHOT_SECONDS * 1_000_000 // proposal.total.keys)

    def forks():
        return re.search(rb"total_forks:(\d+)", nodes[0].ask("INFO", "stats"))[1]

    before = forks()
    with ThreadPoolExecutor() as pool:
        move = pool.submit(carry_out, access, proposal)
        wait_until("the snapshot", lambda: "" if forks() != before else "none yet", 30, poll_seconds=0.01)
        writer.send_all()
        assert not isinstance(nodes[0].try_all([("EXISTS", TAGS[0])])[0], Refused), "the move was over before the writes"
        move.result()


def write_during_moves_by_key(access, slots, writer, monkeypatch):
    """The slots move to and fro. In each move, one command of each line comes before their keys move, and one after that."""
    migrate, assign = key_mover.KeyMover._migrate, key_mover.assign
    has_begun = False

    def write_and_migrate(*arguments):
        nonlocal has_begun
        if not has_begun:
            has_begun = True
            writer.send_one_of_each_line()
        migrate(*arguments)

    def write_and_assign(*arguments):
        writer.send_one_of_each_line()
        assign(*arguments)

    monkeypatch.setattr(key_mover.KeyMover, "_migrate", write_and_migrate)
    monkeypatch.setattr(key_mover, "assign", write_and_assign)
    targets = cycle((TARGET, SOURCE))
    while not writer.is_done:
        has_begun = False
        carry_out(access, propose(access, placement=dict.fromkeys(slots, next(targets)), method="keys"))
        writer.try_again()


@pytest.mark.parametrize(("name", "version", "databases", "method"), CASES)
def test_no_write_is_lost_or_misplaced(name, version, databases, method, monkeypatch):
    slots = {key_slot(tag.encode()) for tag in TAGS}
    parameters = f"cluster-databases {databases}" if databases > 1 else ""
    with bare_cluster(parameters, version, name) as access, connected(stack_as_source(access)) as nodes:
        # `test_msetex.py` has the cases in which that command is refused.
        left_out = LEFT_OUT if (name, method) == ("redis", "keys") else {*LEFT_OUT, "MSETEX"}
        start_over(nodes, databases)
        Writer(nodes, databases, left_out).send_all()
        expected = contents(nodes, databases)

        start_over(nodes, databases)
        writer = Writer(nodes, databases, left_out)
        proposal = propose(access, placement=dict.fromkeys(slots, TARGET), method=method)
        if proposal.method == "keys":
            write_during_moves_by_key(access, slots, writer, monkeypatch)
        else:
            write_during_atomic_migration(access, nodes, proposal, writer)

        assert contents(nodes, databases) == expected
        if method is None and databases == 1:
            assert proposal.method == name
