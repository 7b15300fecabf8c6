"""How long a primary that stops waits for its sentinels (topologies/node/handover.sh), run in a real shell."""

import subprocess
from pathlib import Path

import pytest

from topologies.paths import NODE_SCRIPTS

HANDOVER = NODE_SCRIPTS / "handover.sh"
TOLD = """
PORT=6379 SENTINEL_PORT=26379 SERVICE=main SENTINELS="10.0.0.21 10.0.0.22 10.0.0.23" HANDOVER_SECONDS=2 MOMENT_SECONDS=1
say() { echo "$*"; }
sleep() { echo "$1" >> slept; }
seconds() { awk '{ sum += $1 } END { print int(sum) }' slept; }
me() { :; }
shard_nodes() { echo 10.0.0.12; }
replicas_caught_up() { :; }
is_primary() { [ -n "${promoted:-}" ]; }
deadline=$(($(seconds) + HANDOVER_SECONDS))
"""
ANSWERS = """
ask() {
    case $4,${5:-} in
        PING,) echo PONG ;;
        SENTINEL,REPLICAS) [ -z "$AGE" ] || printf 'name\\nnode-2\\ninfo-refresh\\n%s\\n' "$AGE" ;;
        SENTINEL,FAILOVER) echo "$ANSWER" ;;
    esac
}
"""


def told(folder: Path, age: str = "", answer: str = "", promoted: str = "") -> tuple[str, float]:
    """What the script says, and how long it slept, with sentinels that answer so. Only sleeping moves its clock."""
    (folder / "slept").touch()
    script = f'. "$0"; AGE={age} ANSWER={answer} promoted={promoted}; {TOLD}{ANSWERS} hand_over_sentinel'
    ended = subprocess.run(["sh", "-uc", script, HANDOVER], cwd=folder, capture_output=True, text=True, check=False, timeout=30)
    assert not ended.stderr
    return ended.stdout.strip(), sum(map(float, (folder / "slept").read_text().split()))


def test_a_sentinel_that_goes_away_between_two_questions_is_not_waited_for(tmp_path) -> None:
    said, seconds = told(tmp_path, age="")
    assert said == "no sentinel could start a failover"
    assert seconds < 3


@pytest.mark.parametrize("age", ["100", "2000"])  # too early, too late: for ever
def test_a_good_moment_that_does_not_come_is_given_up(tmp_path, age: str) -> None:
    said, seconds = told(tmp_path, age, answer="OK", promoted="yes")
    assert said == "10.0.0.12 was promoted by 10.0.0.23"
    assert seconds < 3


def test_a_handover_that_no_sentinel_begins_ends_with_its_time(tmp_path) -> None:
    said, seconds = told(tmp_path, age="100", answer="NOGOODSLAVE")
    assert said == "no sentinel could start a failover"
    assert seconds < 5


@pytest.mark.parametrize(
    ("keyspace", "is_empty"), [("# Keyspace\\r\\n", True), ("# Keyspace\\r\\ndb3:keys=1,expires=0\\r\\n", False), ("", False)]
)
def test_a_node_that_left_is_emptied_only_without_keys_in_any_database(keyspace: str, is_empty: bool) -> None:
    script = f"""
. "$0"
field() {{ sed -n "s/^$1://p"; }}
me() {{ case "$1 $2" in "CONFIG GET") echo "redis-topologies:shop/node-4-1 left" ;; "CLUSTER INFO") echo cluster_known_nodes:1 ;;
    "INFO keyspace") printf '{keyspace}' ;; esac; }}
TOPOLOGY=cluster
if has_left; then echo left; fi
"""
    ended = subprocess.run(["sh", "-uc", script, str(HANDOVER)], capture_output=True, text=True, check=False, timeout=30)
    assert (ended.stdout, ended.stderr) == ("left\n" if is_empty else "", "")
