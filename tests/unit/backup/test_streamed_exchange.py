"""The exchange of files on several Docker hosts. The receivers' real main program runs here, each on a folder of its own."""

import hashlib
import os
import sys
from unittest.mock import MagicMock

import pytest

from tests.live.docker_hosts import SPEC
from tests.unit.observations import inventory_of
from topologies.backup.job import run_job
from topologies.backup.job.protocol import GO_ON, Chunk, Exchange, WantedFile
from topologies.backup.restore import streamed_exchange
from topologies.backup.restore.receiver import END_OF_FILES
from topologies.backup.restore.streamed_exchange import receivers_for, share_by_host
from topologies.errors import ExitCode, ToolkitError
from topologies.remedies import Remedy

SHOP = inventory_of(**SPEC)
PRIMARIES = [node.name for node in SHOP.data_nodes if node.member == 1]
REPLICAS = [node.name for node in SHOP.data_nodes if node.member != 1]
DATA = {name: GO_ON + END_OF_FILES + name.encode() + os.urandom(300_000) for name in PRIMARIES}
WANTED = [WantedFile(name, "snapshot", "shard.rdb", len(data), hashlib.sha256(data).hexdigest()) for name, data in DATA.items()]
REQUEST = Exchange("nightly", WANTED, REPLICAS, aof=False)
RECEIVER = """
import functools, pathlib, sys
from topologies.backup.restore import receiver
sys.stdin.buffer.readline()
receiver.exchange = functools.partial(receiver.exchange, targets=pathlib.Path(sys.argv[1]))
receiver.main()
"""


@pytest.fixture
def programs(tmp_path, monkeypatch):
    """What runs in place of the container on each host. A node's volume is the folder HOST/NODE, and has an old snapshot."""
    found = dict.fromkeys(SHOP.docker_hosts, RECEIVER)
    host_at = {SHOP.engine_address(host): host for host in SHOP.docker_hosts}
    for node in SHOP.data_nodes:
        (tmp_path / node.docker_host / node.name).mkdir(parents=True)
        (tmp_path / node.docker_host / node.name / "dump.rdb").write_bytes(b"old")

    def command(_description, address):
        return [sys.executable, "-c", found[host_at[address]], str(tmp_path / host_at[address])]

    monkeypatch.setattr(streamed_exchange, "run_command", command)
    monkeypatch.setattr(streamed_exchange, "pack", lambda _: b"code")
    monkeypatch.setattr(streamed_exchange, "_prepare_host", MagicMock())
    return found


def send(receivers, files):
    for start in range(0, 400_000, 100_000):
        for name, data in files.items():
            receivers.write(Chunk(name, data[start : start + 100_000]))
    receivers.prepare()


def is_untouched(folder):
    files = list(folder.glob("*/*/*"))
    return len(files) == len(SHOP.data_nodes) and all(file.read_bytes() == b"old" for file in files)


@pytest.mark.usefixtures("programs")
def test_each_primary_gets_its_file_and_nothing_is_replaced_before_all_hosts_are_prepared(tmp_path):
    with receivers_for(SHOP, REQUEST) as receivers:
        send(receivers, DATA)
        assert {file.read_bytes() for file in tmp_path.glob("*/*/dump.rdb")} == {b"old"}
        receivers.swap()
        assert sorted(receivers.stamps()) == PRIMARIES
    assert {file.parent.name: file.read_bytes() for file in tmp_path.glob("*/*/dump.rdb")} == DATA
    assert (len(list(tmp_path.glob("*/*/fenced"))), list(tmp_path.glob("*/*/*.part"))) == (len(SHOP.data_nodes), [])


@pytest.mark.usefixtures("programs")
def test_a_wrong_byte_on_one_host_leaves_all_hosts_as_they_were(tmp_path):
    with pytest.raises(ToolkitError) as raised, receivers_for(SHOP, REQUEST) as receivers:
        send(receivers, {**DATA, PRIMARIES[-1]: b"?" + DATA[PRIMARIES[-1]][1:]})
    assert raised.value.exit_code == ExitCode.MISSED
    assert is_untouched(tmp_path)


@pytest.mark.usefixtures("programs")
def test_receivers_whose_command_ends_leave_their_hosts_as_they_were(tmp_path):
    with receivers_for(SHOP, REQUEST) as receivers:
        send(receivers, DATA)
    assert is_untouched(tmp_path)


@pytest.mark.parametrize("program", ["raise SystemExit('connection reset')", "import signal; signal.pause()"])
def test_a_host_that_is_lost_or_hangs_is_named(programs, monkeypatch, program):
    monkeypatch.setattr(run_job, "SILENCE_SECONDS", 0.2)
    node = SHOP.node(PRIMARIES[0])
    programs[node.docker_host] = program
    with (
        pytest.raises(ToolkitError, match=f"host {node.docker_host}") as raised,
        receivers_for(SHOP, Exchange("nightly", WANTED[:1], [], aof=False)) as receivers,
    ):
        send(receivers, {node.name: DATA[node.name]})
    assert (raised.value.exit_code, raised.value.advice[0].remedy) == (ExitCode.UNREACHABLE, Remedy.STATUS)


def test_one_shard_concerns_only_the_hosts_of_its_nodes():
    shares = share_by_host(SHOP, Exchange("nightly", WANTED[:1], REPLICAS[:1], aof=True))
    found = {host: (share.wanted, share.emptied) for host, share in shares.items()}
    assert found == {
        SHOP.node(PRIMARIES[0]).docker_host: (WANTED[:1], []),
        SHOP.node(REPLICAS[0]).docker_host: ([], REPLICAS[:1]),
    }
