"""When a node that stops marks itself and empties its volume (topologies/node/handover.sh), run in a real shell."""

import subprocess

import pytest

from topologies.paths import NODE_SCRIPTS

HANDOVER = NODE_SCRIPTS / "handover.sh"


@pytest.mark.parametrize(
    ("keyspace", "is_empty"), [("# Keyspace\\r\\n", True), ("# Keyspace\\r\\ndb3:keys=1,expires=0\\r\\n", False), ("", False)]
)
def test_a_node_that_left_is_emptied_only_without_keys_in_any_database(keyspace: str, is_empty: bool) -> None:
    script = f"""
scripts=${{0%/*}}
. "$0"
field() {{ sed -n "s/^$1://p"; }}
me() {{ case "$1 $2" in "CONFIG GET") echo "redis-topologies:shop/node-4-1 left" ;; "CLUSTER INFO") echo cluster_known_nodes:1 ;;
    "INFO keyspace") printf '{keyspace}' ;; esac; }}
TOPOLOGY=cluster
if has_left; then echo left; fi
"""
    ended = subprocess.run(["sh", "-uc", script, str(HANDOVER)], capture_output=True, text=True, check=False, timeout=30)
    assert (ended.stdout, ended.stderr) == ("left\n" if is_empty else "", "")


@pytest.mark.parametrize("wakes", ["awake=yes", "finish_switchover() { awake=yes; }"], ids=["at once", "after the first timeout"])
@pytest.mark.parametrize(("role", "then"), [("primary", "chooses\n"), ("replica", "")], ids=["primary", "replica"])
def test_a_node_is_marked_once_before_it_acts_on_its_role(wakes: str, role: str, then: str) -> None:
    script = f"""
scripts=${{0%/*}}
. "$0"
exec 3>&1
PEERS=peer TOPOLOGY=replication awake=''
seconds() {{ echo 0; }}
say() {{ :; }}
finish_switchover() {{ :; }}
is_primary() {{ [ -n "$awake" ] && [ {role} = primary ]; }}
me() {{ [ -n "$awake" ] && case $2 in GET) echo title ;; SET) echo "$4" >&3 ;; esac; }}
in_time() {{ echo chooses && exit; }}
{wakes}
hand_over
"""
    ended = subprocess.run(["sh", "-uc", script, str(HANDOVER)], capture_output=True, text=True, check=False, timeout=30)
    assert (ended.stdout, ended.stderr) == (f"title stopping\n{then}", "")
