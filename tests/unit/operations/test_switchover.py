"""Who takes over from whom is decided from one look at the stack, or refused with the reason."""

from dataclasses import replace
from types import SimpleNamespace

import pytest

from tests.unit.observations import grouped, inventory_of, observed, server, silent
from topologies.commands import switchover as script
from topologies.commands._command import exit_code
from topologies.errors import CheckFailed, ExitCode, InvalidInput, UsageError
from topologies.health.observing.observation import NodeState, Observation
from topologies.operations.role_changes import Switch
from topologies.operations.sentinel_failover import _fail_over_without_primary
from topologies.operations.switchover import Switched, decide, describe
from topologies.servers.replies import Replication
from topologies.servers.server_connection import Refused
from topologies.stack.inventory import Access, Credentials
from topologies.stack.stack import Stack


def state(name: str, replication: Replication) -> NodeState:
    return NodeState(name, info=server(replication))


def primary(name: str, offset: int = 100) -> NodeState:
    return state(name, Replication(role="primary", offset=offset, replication_id="r"))


def replica(name: str, of: str, offset: int = 100, up: bool = True) -> NodeState:
    link = Replication(role="replica", offset=offset, replication_id="r", primary_address=of, primary_port=6379, link_up=up)
    return state(name, link)


def seen(topology: str, *nodes: NodeState) -> Observation:
    return Observation(stack="shop", topology=topology, at=0.0, took_seconds=0.0, nodes=nodes)  # type: ignore[arg-type]


FIRST = "10.213.7.10"


def test_the_most_advanced_replica_is_chosen() -> None:
    look = seen("replication", primary("node-1"), replica("node-2", FIRST, 90), replica("node-3", FIRST, 99))
    switch = decide(inventory_of("replication"), look, None, None, False)
    assert (switch.old and switch.old.name, switch.to.name, switch.named) == ("node-1", "node-3", False)


def test_a_named_replica_is_taken_when_it_is_fit() -> None:
    look = seen("replication", primary("node-1"), replica("node-2", FIRST, 90), replica("node-3", FIRST, 99))
    assert decide(inventory_of("replication"), look, None, "node-2", False).to.name == "node-2"


def test_a_replica_without_link_is_refused_unless_it_is_a_takeover() -> None:
    look = seen("replication", primary("node-1"), replica("node-2", FIRST, up=False), replica("node-3", FIRST))
    with pytest.raises(CheckFailed, match="node-2 cannot take over shard 1: its link to the primary is down"):
        decide(inventory_of("replication"), look, None, "node-2", False)
    assert decide(inventory_of("replication"), look, None, "node-2", True).to.name == "node-2"


def test_a_shard_without_primary_needs_a_takeover() -> None:
    look = seen("replication", silent("node-1"), replica("node-2", FIRST, up=False), silent("node-3"))
    with pytest.raises(
        CheckFailed, match=r"has no primary that answers;.*`redis-topologies switchover --stack shop.* --accept-loss`"
    ):
        decide(inventory_of("replication"), look, None, None, False)
    switch = decide(inventory_of("replication"), look, None, None, True)
    assert (switch.old, switch.to.name) == (None, "node-2")


@pytest.mark.parametrize("to", [None, "node-1", "node-2"])
def test_a_primary_that_takes_no_writes_yet_is_left_to_up(to) -> None:
    look = seen("replication", replace(primary("node-1"), unconfirmed=True), replica("node-2", FIRST), silent("node-3"))
    with pytest.raises(CheckFailed, match="takes no writes yet; run `redis-topologies up --stack shop`"):
        decide(inventory_of("replication"), look, None, to, False)


def test_two_primaries_are_refused() -> None:
    look = seen("replication", primary("node-1"), primary("node-2"), replica("node-3", FIRST))
    with pytest.raises(CheckFailed, match="several primaries"):
        decide(inventory_of("replication"), look, None, None, False)


def test_a_successor_is_announced_only_when_it_is_certain() -> None:
    old, to = inventory_of("sentinel").node("node-1"), inventory_of("sentinel").node("node-2")
    assert describe(Switch(1, old, to, takeover=False), "replication") == "shard 1: node-1 -> node-2"
    assert describe(Switch(1, old, to, takeover=False, named=True), "sentinel") == "shard 1: node-1 -> node-2"
    assert describe(Switch(1, old, to, takeover=False), "sentinel") == "shard 1: node-1 -> the replica that the sentinels choose"


def access_of(topology: str) -> Access:
    return Access(inventory=inventory_of(topology), credentials=Credentials.of({}))


def test_a_new_primary_that_could_not_be_published_is_no_success(monkeypatch, capsys):
    def publish(*_):
        raise CheckFailed("an update is running")

    monkeypatch.setattr(Stack, "access", lambda _stack: access_of("replication"))
    monkeypatch.setattr(script, "switchover", lambda *_, **__: Switched(1, "node-1", "node-3", 0.5))
    monkeypatch.setattr(script, "publish_primary", publish)
    assert exit_code(script.main, ["--stack", "shop"]) == ExitCode.MISSED
    assert "`redis-topologies switchover --stack shop --to node-3` publishes node-3" in capsys.readouterr().err


def test_another_replica_than_the_named_one_is_no_success(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setattr(Stack, "access", lambda _stack: access_of("sentinel"))
    monkeypatch.setattr(script, "observe_stack", lambda _access: pytest.fail("sentinels have no URL to compare"))
    monkeypatch.setattr(script, "publish_primary", lambda *_: pytest.fail("sentinels have no URL to publish"))
    monkeypatch.setattr(script, "switchover", lambda *_, **__: Switched(1, "node-1", "node-3", 0.5))
    assert exit_code(script.main, ["--stack", "shop", "--to", "node-3"]) == ExitCode.OK
    assert exit_code(script.main, ["--stack", "shop", "--to", "node-2"]) == ExitCode.MISSED
    assert "promoted node-3 instead of node-2" in capsys.readouterr().err


def test_the_primary_itself_a_sentinel_and_a_missing_shard_are_bad_usage() -> None:
    look = seen("replication", primary("node-1"), replica("node-2", FIRST), replica("node-3", FIRST))
    with pytest.raises(UsageError, match="node-1 is the primary of shard 1 already"):
        decide(inventory_of("replication"), look, None, "node-1", False)
    with pytest.raises(UsageError, match="no shard 4"):
        decide(inventory_of("replication"), look, 4, None, False)
    with pytest.raises(UsageError, match="sentinel-1 is a sentinel"):
        decide(inventory_of("sentinel"), look, None, "sentinel-1", False)


def test_standalone_has_nobody_to_switch_to() -> None:
    with pytest.raises(InvalidInput, match="there is no replica"):
        decide(inventory_of("standalone"), seen("standalone", primary("node-1")), None, None, False)


def test_in_a_cluster_a_shard_has_the_nodes_that_serve_it_now() -> None:
    """Also a shard whose primary was made for another one: node-2-2 moved to shard 1 and took over there."""
    inventory = inventory_of("cluster")
    follows = {"node-1-1": "node-2-2", "node-1-2": "node-2-2", "node-2-2": "node-2-2", "node-2-1": "node-2-1"}
    look = observed(inventory, grouped(inventory, follows | {"node-3-1": "node-3-1", "node-3-2": "node-3-1"}))
    switch = decide(inventory, look, 1, None, False)
    assert (switch.old and switch.old.name, switch.to.name) == ("node-2-2", "node-1-1")
    assert decide(inventory, look, None, "node-1-2", False).shard == 1
    with pytest.raises(CheckFailed, match="shard 2 has no replica"):
        decide(inventory, look, 2, None, False)


def test_a_takeover_outwaits_the_own_attempt_of_a_sentinel_and_lets_it_accept_a_long_outage() -> None:
    inventory = inventory_of("sentinel")
    answers, settings = ["INPROG", "INPROG", "NOGOODSLAVE", "OK"], []

    def ask(_, verb, *words):
        if verb == "REPLICAS":
            return [["ip", FIRST, "port", "6379", "flags", "slave", "master-link-down-time", "100000"]]
        if verb == "SET":
            settings.append(words[-1])
        elif (answer := answers.pop(0)) != "OK":
            raise Refused(answer)
        return "OK"

    fleet = SimpleNamespace(links={"sentinel-1": SimpleNamespace(ask=ask)})
    _fail_over_without_primary(fleet, inventory.sentinel, inventory.sentinels[:1], lambda: not answers)
    raised, restored = settings
    assert raised * 10 > 100_000
    assert restored == inventory.sentinel.down_after_ms
