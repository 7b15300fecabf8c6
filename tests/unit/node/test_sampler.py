"""What a node makes of the replies to INFO (sampler.sh, links.sh), with awk and without, run in real shells."""

import subprocess

import pytest

from topologies.paths import NODE_SCRIPTS

SCRIPT = """
scripts=$0 config=. TOPOLOGY=$1 PEERS='10.0.0.1 10.0.0.2'
. "$0/load.sh"
tick() { :; }
record_sample() { echo "history $1 $2 $3"; }
record_offset() { echo "last $1 $2"; }
run_job() { echo $1 ${2:-}; }
{ echo samples_per_second:4; cat; } | $2 | record_samples
"""
FIRST, SECOND = "10.0.0.1", "10.0.0.2"


def info(offset=100, size=50, lags=None, **fields) -> str:
    lags = {FIRST: 0, SECOND: 1} if lags is None else lags
    replicas = {
        f"slave{number}": f"ip={address.strip()},port=6379,state=online,offset={offset},lag={lag},type=replica"
        for number, (address, lag) in enumerate(lags.items())
    }
    lines = {"loading": 0, "async_loading": 0, "rdb_saves": 0, "aof_current_size": size, "aof_buffer_length": 0, "role": "master"}
    lines |= {**fields, **replicas, "master_replid": "id", "master_replid2": "0", "master_repl_offset": offset, "more": 1}
    return "# Persistence\r\n" + "".join(f"{name}:{value}\r\n" for name, value in lines.items())


def replica(**fields) -> str:
    return info(lags={}, **{"role": "slave", "master_host": FIRST, "master_link_status": "up", **fields})


@pytest.fixture
def sample(tmp_path):
    (tmp_path / "redis-cli").touch(mode=0o755)

    def sample(*replies: str, topology="sentinel", through="condense", variables="") -> list[str]:
        command = ["sh", "-uc", f"PATH=$PATH:$PWD {variables}{SCRIPT}", NODE_SCRIPTS, topology, through]
        done = subprocess.run(command, cwd=tmp_path, input="".join(replies), capture_output=True, text=True, check=False)
        assert [line for line in done.stderr.splitlines() if "-W" not in line] == []
        return done.stdout.splitlines()

    return sample


def test_every_change_is_recorded_as_without_awk(sample):
    replies = [info(), info(offset=114), info(offset=200, size=136), info(offset=2**40, size=136), replica(offset=7)]
    assert sample(*replies) == sample(*replies, through="cat")
    assert sample(*replies)[-3:] == [f"history id {2**40} 136", f"last id {2**40}", "history id 7 50"]


def test_a_sample_without_news_reaches_the_shell_once_a_second(sample):
    replies = [info(lags={FIRST: number % 2, SECOND: 2}) for number in range(9)]
    assert sample(*replies) == ["history id 100 50", "last id 100"] * 3


@pytest.mark.parametrize(
    ("topology", "reply", "jobs"),
    [
        ("sentinel", info(), []),
        ("sentinel", info(lags={FIRST: 0}), [f"yield_to {SECOND}"]),
        ("sentinel", info(lags={FIRST: 0, "10.0.0.9": 0, "standby.shop": 0}), [f"yield_to {SECOND}"]),
        ("sentinel", info(lags={FIRST: 0, SECOND: 20}), [f"reconnect_replica {SECOND}", f"yield_to {SECOND}"]),
        ("sentinel", info(lags={FIRST: 0, SECOND: 20, f"{SECOND} ": 0}), []),
        ("replication", info(lags={FIRST: 3}), [f"reconnect_replica {FIRST}"]),
        ("cluster", info(lags={FIRST: 0, "10.0.0.9": 9}), []),
        ("cluster", replica(master_last_io_seconds_ago=10), []),
        ("cluster", replica(master_last_io_seconds_ago=16), ["redial_primary"]),
        ("sentinel", replica(master_link_status="down"), ["redial_primary"]),
        ("sentinel", replica(master_link_status="down", master_host="192.168.1.1"), []),
    ],
    ids=[
        "all is well", "a replica has left", "others do not stand in", "a replica is silent", "it has a new link",
        "no sentinels", "a stranger", "an idle link", "a silent link", "no link", "a standby",
    ],
)  # fmt: skip
@pytest.mark.parametrize("through", ["condense", "cat"])
def test_only_a_broken_link_starts_a_job(sample, topology, reply, jobs, through):
    lines = sample(info(), reply, topology=topology, through=through)
    assert [line for line in lines if not line.startswith(("history", "last"))] == jobs


def test_only_a_node_that_hears_from_nobody_asks_whether_its_host_is_forgotten(sample):
    lines = sample(info(lags={FIRST: 0}), replica(), info(lags={}), topology="cluster", variables="HOSTS=a,b")
    assert lines.count("stop_if_forgotten") == 1 and lines[-2:] == ["stop_if_forgotten", f"note_promotion {FIRST}"]
