"""Declared and live values are compared by meaning, set live all or nothing, and those that wait for a restart are named."""

from collections.abc import Mapping
from dataclasses import replace
from types import SimpleNamespace
from typing import Any

import pytest

from tests.unit.fake_connections import FakeFleet
from tests.unit.observations import PERSISTENCE, inventory_of, observed, primary, replicated, server
from topologies.docker.containers.node_containers import Containers, relevant_lines
from topologies.errors import CheckFailed
from topologies.health.observing.observation import NodeState, Observation
from topologies.health.observing.parameters import differing, same
from topologies.operations.converge import data_files
from topologies.operations.converge.append_only_file import switch_append_only
from topologies.operations.converge.data_files import save_changes
from topologies.operations.converge.parameters import (
    Applied,
    apply_parameters,
    databases_problem,
    describe_changes,
    memory_problem,
    settle_parameters,
)
from topologies.operations.converge.restart_order import data_loss
from topologies.operations.saving import SET_LOG_ASIDE, files

INVENTORY = inventory_of("replication", parameters={"tcp-backlog": 600, "hz": 20})
DECLARED = INVENTORY.parameters["data"]
IDLE = "aof_enabled:1\r\naof_rewrite_in_progress:0\r\naof_last_bgrewrite_status:ok\r\nrdb_last_bgsave_status:ok\r\n"


def fleet_with(**live: str) -> FakeFleet:
    """A fleet that runs as declared, but for `live` (underscores stand for hyphens)."""
    return FakeFleet(INVENTORY, DECLARED | {name.replace("_", "-"): value for name, value in live.items()})


@pytest.mark.parametrize(
    ("declared", "live"),
    [
        ("yes", "yes"),
        ("1mb", "1048576"),
        ("1m", "1000000"),
        ("normal 0 0 0 replica 268435456 67108864 60", "normal 0 0 0 slave 268435456 67108864 60"),
        ("", '""'),
    ],
)
def test_the_same_value_in_other_words_is_no_difference(declared: str, live: str) -> None:
    assert same(declared, live)


@pytest.mark.parametrize(("declared", "live"), [("yes", "no"), ("1mb", "1048577"), ("", "3600 1")])
def test_another_value_is_a_difference(declared: str, live: str) -> None:
    assert not same(declared, live)


def test_only_what_differs_and_what_the_server_knows_is_set() -> None:
    declared = {"maxmemory": "2mb", "hz": "10", "unknown-to-it": "1"}
    assert differing(declared, {"maxmemory": "1048576", "hz": "10"}) == {"maxmemory": "2mb"}


@pytest.mark.parametrize(
    ("declared", "live", "differs"), [("KEA", "AKE", False), ("Kg$", "g$K", False), ("Kx", "xE", True), ("", "", False)]
)
def test_the_order_of_events_is_the_servers_own(declared: str, live: str, differs: bool) -> None:
    assert bool(differing({"notify-keyspace-events": declared}, {"notify-keyspace-events": live})) is differs


def test_a_stack_as_declared_is_only_read() -> None:
    fleet = fleet_with()
    assert set(apply_parameters(fleet.as_fleet, INVENTORY).values()) == {Applied()}
    assert all(link.sent == [] for link in fleet.links.values())


def test_what_was_set_and_what_waits_for_a_restart_are_told_apart() -> None:
    fleet = fleet_with(hz="10", tcp_backlog="511")
    for link in fleet.links.values():
        link.fixed = frozenset({"tcp-backlog"})
    outcome = apply_parameters(fleet.as_fleet, INVENTORY)
    assert set(outcome.values()) == {Applied(("hz",), ("tcp-backlog",))}
    assert describe_changes(outcome, INVENTORY.data_nodes) == [
        "hz set live on node-1, node-2, node-3",
        "tcp-backlog takes effect at the next start of node-1, node-2, node-3",
    ]


def test_a_refused_value_is_told_with_the_servers_words_and_everything_is_set_back() -> None:
    fleet = fleet_with(hz="10", maxmemory_policy="allkeys-lru")
    fleet.links["node-2"].refuses = {"maxmemory-policy": "ERR not on this machine"}
    with pytest.raises(CheckFailed) as told:
        apply_parameters(fleet.as_fleet, INVENTORY)
    assert "node-2 refuses maxmemory-policy noeviction: ERR not on this machine" in str(told.value)
    assert "set back on every node" in str(told.value)
    assert {link.config["hz"] for link in fleet.links.values()} == {"10"}
    assert {link.config["maxmemory-policy"] for link in fleet.links.values()} == {"allkeys-lru"}


def test_a_refusal_by_the_first_node_leaves_the_others_alone() -> None:
    fleet = fleet_with(hz="10")
    for link in fleet.links.values():
        link.refuses = {"hz": "ERR no"}
    with pytest.raises(CheckFailed, match="Nothing was changed on any node"):
        apply_parameters(fleet.as_fleet, INVENTORY)
    assert [len(link.sent) for link in fleet.links.values()] == [1, 0, 0]


def test_a_parameter_that_a_server_does_not_know_is_refused_before_anything_is_set() -> None:
    fleet = fleet_with(maxmemory="1")
    for link in fleet.links.values():
        del link.config["hz"]
    with pytest.raises(CheckFailed, match="node-1 does not know hz, so nothing was set"):
        apply_parameters(fleet.as_fleet, INVENTORY)
    assert all(link.sent == [] for link in fleet.links.values())


def test_one_parameter_alone_can_be_set() -> None:
    fleet = fleet_with(hz="10", maxmemory="1", slowlog_max_len="7")
    assert apply_parameters(fleet.as_fleet, INVENTORY, "hz")["node-1"] == Applied(("hz",))
    assert {link.config["maxmemory"] for link in fleet.links.values()} == {"1"}


def test_what_nobody_declares_is_set_to_the_default_of_the_engine() -> None:
    fleet = fleet_with(slowlog_max_len="7")
    assert apply_parameters(fleet.as_fleet, INVENTORY)["node-2"] == Applied(("slowlog-max-len",))
    assert fleet.links["node-2"].config["slowlog-max-len"] == "128"


def test_a_start_parameter_that_has_left_the_spec_waits_for_a_restart() -> None:
    fleet = fleet_with(enable_debug_command="yes")
    for link in fleet.links.values():
        link.fixed = frozenset({"enable-debug-command"})
    assert apply_parameters(fleet.as_fleet, INVENTORY)["node-2"] == Applied(waiting=("enable-debug-command",))


def test_the_append_only_file_is_noted_as_on_only_after_it_was_written() -> None:
    fleet = fleet_with(appendonly="no")
    for link in fleet.links.values():
        link.info = IDLE
    switch_append_only(fleet.as_fleet, INVENTORY, lambda _: None)
    assert fleet.links["node-3"].sent == [("CONFIG", "SET", "appendonly", "yes"), ("CONFIG", "REWRITE")]


def test_a_switch_that_was_interrupted_before_it_was_noted_is_noted_by_the_next_run() -> None:
    """The next start would have loaded what was valid before the switch."""
    fleet = fleet_with(appendonly="yes")
    for link in fleet.links.values():
        link.info = IDLE
    assert switch_append_only(fleet.as_fleet, INVENTORY, lambda _: None) == []
    assert fleet.links["node-3"].sent == [("CONFIG", "REWRITE")]
    fleet.links["node-1"].info = IDLE.replace("bgrewrite_status:ok", "bgrewrite_status:err")
    with pytest.raises(CheckFailed, match="node-1 cannot rewrite its append-only file"):
        switch_append_only(fleet.as_fleet, INVENTORY, lambda _: None)
    assert fleet.links["node-1"].sent == [("CONFIG", "REWRITE"), ("BGREWRITEAOF",)]


def test_an_append_only_file_that_cannot_be_written_is_switched_off_again() -> None:
    fleet = fleet_with(appendonly="no")
    fleet.links["node-1"].info = IDLE.replace("bgrewrite_status:ok", "bgrewrite_status:err")
    with pytest.raises(CheckFailed, match="node-1 could not write its append-only file"):
        switch_append_only(fleet.as_fleet, INVENTORY, lambda _: None)
    assert fleet.links["node-1"].config["appendonly"] == "no"
    assert ("CONFIG", "REWRITE") not in fleet.links["node-1"].sent
    assert fleet.links["node-2"].sent == []


def test_snapshots_stop_only_after_the_append_only_file_was_written() -> None:
    inventory = inventory_of("standalone", persistence={"policy": "aof"})
    fleet = FakeFleet(inventory, inventory.parameters["data"] | {"appendonly": "no", "save": "60 1"})
    node = fleet.links["node-1"]

    def settle() -> None:
        settle_parameters(SimpleNamespace(inventory=inventory), fleet.as_fleet, SimpleNamespace(nodes=()), lambda _: None)

    node.info = IDLE.replace("bgrewrite_status:ok", "bgrewrite_status:err")
    with pytest.raises(CheckFailed, match="could not write its append-only file"):
        settle()
    assert (node.config["appendonly"], node.config["save"]) == ("no", "60 1")
    node.info = IDLE
    settle()
    assert node.sent[-3:] == [("CONFIG", "SET", "appendonly", "yes"), ("CONFIG", "REWRITE"), ("CONFIG", "SET", "save", "")]


@pytest.mark.parametrize(
    ("policy", "before"),
    [("rdb", [("BGSAVE",)]), ("none", [])],
)
def test_a_snapshot_is_written_before_the_append_only_file_goes(policy, before, monkeypatch) -> None:
    inventory = inventory_of("standalone", persistence={"policy": policy})
    fleet = FakeFleet(inventory, inventory.parameters["data"] | {"appendonly": "yes"})
    fleet.links["node-1"].info = IDLE
    monkeypatch.setattr(Containers, "run", lambda _self, node, script: fleet.links[node.name].log.append((script,)))
    switch_append_only(fleet.as_fleet, inventory, lambda _: None)
    assert fleet.links["node-1"].sent == [*before, ("CONFIG", "SET", "appendonly", "no"), ("CONFIG", "REWRITE"), (SET_LOG_ASIDE,)]


def test_changes_that_only_memory_has_are_saved_before_a_node_stops(monkeypatch: pytest.MonkeyPatch) -> None:
    """On a full disk the server's own save at its end fails, after minutes without a failed one: `up` lost all since then."""
    inventory = inventory_of("standalone", persistence={"policy": "rdb"})
    fleet = FakeFleet(inventory, {})
    fleet.links["node-1"].info = IDLE.replace("bgsave_status:ok", "bgsave_status:err")

    def seen(**changed: Any) -> Observation:
        files = replace(PERSISTENCE, **{"aof_enabled": False, "changes_since_save": 5, "last_save_ok": True, **changed})
        return observed(inventory, {"node-1": NodeState("node-1", info=server(keys=9, persistence=files))})

    monkeypatch.setattr(data_files, "observe_fleet", lambda *_: seen(last_save_ok=False))
    for nothing_to_save in (seen(changes_since_save=0), seen(aof_enabled=True)):
        assert save_changes(fleet.as_fleet, inventory, nothing_to_save, ["node-1"]) is nothing_to_save
    assert fleet.links["node-1"].sent == []
    after = save_changes(fleet.as_fleet, inventory, seen(), ["node-1"])
    assert fleet.links["node-1"].sent == [("BGSAVE",)]
    assert "would lose its last 5 changes" in str(data_loss(after, inventory, "node-1"))


def test_a_server_whose_log_was_switched_off_by_hand_does_not_start_from_that_log(monkeypatch: pytest.MonkeyPatch) -> None:
    inventory = inventory_of("standalone", persistence={"policy": "both"})
    fleet = FakeFleet(inventory, {})
    fleet.links["node-1"].info = IDLE
    seen = observed(inventory, {"node-1": NodeState("node-1", info=server(persistence=replace(PERSISTENCE, aof_enabled=False)))})
    monkeypatch.setattr(data_files, "observe_fleet", lambda *_: seen)
    save_changes(fleet.as_fleet, inventory, seen, ["node-1"])
    assert fleet.links["node-1"].sent == [("BGSAVE",), ("CONFIG", "REWRITE")]


@pytest.mark.parametrize("line", ["aof_rewrite_scheduled:1", "rdb_bgsave_in_progress:1", "loading:1"])
def test_a_server_that_writes_or_is_about_to_is_busy(line: str) -> None:
    assert files(f"{IDLE}{line}\r\n").is_busy
    assert not files(IDLE).is_busy


@pytest.mark.parametrize(
    ("eviction", "effect"), [("noeviction", "refuse every write"), ("allkeys-lru", r"evict keys at once \(allkeys-lru\)")]
)
def test_a_maxmemory_below_what_is_used_is_refused(eviction: str, effect: str) -> None:
    def problem(maxmemory: str) -> str | None:
        memory: Mapping[str, object] = {"maxmemory": maxmemory, "eviction": eviction}
        inventory = inventory_of("replication", memory=memory)
        return memory_problem(observed(inventory, replicated(inventory)), inventory)

    assert problem("64mb") is None
    message = str(problem("900kb"))
    assert "900.0 KiB, but node-1 uses 976.6 KiB" in message
    assert effect.replace("\\", "") in message


def test_a_full_node_that_is_closed_for_a_restore_may_get_its_limit_back() -> None:
    inventory = inventory_of("standalone", memory={"maxmemory": "64mb"})
    (node,) = observed(inventory, {"node-1": primary("node-1")}).nodes
    assert node.info is not None
    full = replace(node, info=replace(node.info, used_memory_bytes=(64 << 20) + 8, maxmemory_bytes=0))
    closed = replace(full, closed_for="20260101")
    assert memory_problem(observed(inventory, {"node-1": closed}), inventory) is None
    assert memory_problem(observed(inventory, {"node-1": full}), inventory) is not None


def test_a_number_of_databases_below_one_that_holds_keys_is_refused() -> None:
    """A server that starts with fewer puts the keys of an append-only file into another database, over those that are there."""

    def problem(databases: int, used: int) -> str | None:
        inventory = inventory_of("replication", parameters={"databases": databases})
        seen = observed(inventory, replicated(inventory))
        nodes = tuple(replace(one, info=replace(one.info, highest_database=used)) for one in seen.nodes if one.info)
        return databases_problem(replace(seen, nodes=nodes), inventory)

    assert problem(8, used=7) is None
    told = problem(7, used=7)
    assert told is not None and "node-1 has keys in database 7" in told and "set it to 8 or more" in told


def test_the_reason_of_a_server_that_does_not_start_is_found_in_its_log() -> None:
    log = (
        "1:C Redis is starting\n*** FATAL CONFIG FILE ERROR (Redis 8.0.2) ***\nReading the configuration file, at line 3\n"
        ">>> 'io-threads 999'\nargument must be between 1 and 128 inclusive\n00:01 start.sh[node-1]: stopped\n"
    )
    assert relevant_lines(log).endswith(">>> 'io-threads 999' | argument must be between 1 and 128 inclusive")
    assert relevant_lines("a\nb\nc\nd\n") == "b | c | d"
    assert relevant_lines("") == "nothing"
