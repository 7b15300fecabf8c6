"""The decisions of `routing.lua`, run by HAProxy's own Lua."""

import json
from pathlib import Path

import pytest

from tests.live.harness import engine
from topologies import endpoint
from topologies.docker.containers import owned_objects
from topologies.docker.containers.container import ContainerDescription, run_container
from topologies.endpoint.container import IMAGE
from topologies.endpoint.files import lua_literal

MAX_LAG = 5
ANSWERING = {"is_declared": True, "is_known": True, "is_answering": True, "asked": 2, "changed": 1}
SLOW, SILENT = {"is_answering": False}, {"is_answering": False, "is_known": False}


def primary(replid="one", offset=100, lags=None, promoted_from="none", at=-1, **state):
    info = {"role": "master", "master_replid": replid, "master_replid2": promoted_from, "lags": lags or {}}
    return {**ANSWERING, "info": {**info, "master_repl_offset": str(offset), "second_repl_offset": str(at)}, **state}


def replica(of, **state):
    return {**ANSWERING, "info": {"role": "slave", "master_host": of, "lags": {}}, **state}


def standby(priority="1"):
    return {**ANSWERING, "info": {**replica("elsewhere")["info"], "replica_announced": "0", "slave_priority": priority}}


def successor(at=101, **state):
    return primary("two", promoted_from="one", at=at, **state)


def case(a, b, c=None, votes=None):
    """`votes` has a letter for each sentinel, `-` for a silent one; None is plain replication."""
    nodes = {name: node for name, node in zip("abc", (a, b, c), strict=True) if node}
    return {"nodes": nodes, "sentinels": len(votes or ""), "votes": list((votes or "").replace("-", ""))}


IN_SYNC = {"b": 0, "c": 1}
CASES = {
    # name: view, primary, replicas
    "all agree": (case(primary(lags=IN_SYNC), replica("a"), replica("a"), "aaa"), "a", "bc"),
    "a replica lags": (case(primary(lags={"b": 0, "c": 6}), replica("a"), replica("a"), "aaa"), "a", "b"),
    "one replica is slow, one is copying": (case(primary(lags={"b": 2}), replica("a", **SLOW), replica("a"), "aaa"), "a", "b"),
    "the primary is silent, not voted out": (case(primary(lags=IN_SYNC, **SILENT), replica("a"), replica("a"), "aaa"), "a", "bc"),
    "the old primary is back": (case(primary(offset=500), successor(), replica("b"), "bbb"), "b", ""),
    "one sentinel is behind": (case(primary(**SILENT), successor(), replica("b"), "abb"), "b", ""),
    "the sentinels are split": (case(primary(**SILENT), successor(), replica("a"), "ab-"), "", ""),
    "cut off with the primary": (case(primary(), replica("a", **SILENT), replica("a", **SILENT), "a--"), "", ""),
    "no sentinel, but all nodes agree": (case(primary(), replica("a"), replica("a"), "---"), "a", ""),
    "no sentinel, and a slow primary": (case(primary(**SILENT), replica("a"), replica("a"), "---"), "a", ""),
    "no sentinel, and a silent replica": (case(primary(), replica("a"), replica("a", **SILENT), "---"), "", ""),
    "the promotion closes the successor's connections": (case(primary(), successor(**SLOW), replica("a"), "aaa"), "", ""),
    "no sentinel, and two primaries": (case(primary(offset=500), successor(), replica("a"), "---"), "", ""),
    "a new stack": (case(replica("127.0.0.1"), replica("127.0.0.1"), None, "---"), "", ""),
    "the named node is no primary": (case(primary(**SILENT), replica("a"), replica("a"), "bbb"), "", ""),
    "handing over": (case(primary(lags={"c": 0}), successor(), replica("a"), "aaa"), "", "c"),
    "promoted by mistake": (case(primary(offset=101), successor(), replica("a"), "aaa"), "a", ""),
    "an offset from before the promotion": (case(primary(), successor(changed=3), replica("a"), "aaa"), "a", ""),
    "switched before the sentinels know": (case(replica("b"), successor(), replica("a"), "aaa"), "b", ""),
    "switched, one sentinel knows, one is silent": (case(replica("b"), successor(), replica("a"), "ab-"), "b", ""),
    "replication": (case(primary(lags=IN_SYNC), replica("a"), replica("a")), "a", "bc"),
    "replication without its replicas": (case(primary(), replica("a", **SILENT), replica("a", **SILENT)), "a", ""),
    "replication after a takeover": (case(primary(offset=500), successor(), replica("b")), "b", ""),
    "a takeover by the only replica": (case(primary(offset=500), successor()), "b", ""),
    "a standby, one node is still copying": (case(standby(), standby("0"), standby("40"), "---"), "", "ac"),
    "a node has missed the promotion": (case(primary(lags={"b": 0}), replica("a"), standby(), "aaa"), "a", "b"),
    "two unrelated primaries": (case(primary(), primary("other")), "", ""),
    "a former primary while its successor is down": (case(primary("new"), successor(**SILENT), replica("b")), "", ""),
}


@pytest.fixture(scope="module")
def decisions():
    views = lua_literal({name: view for name, (view, _, _) in CASES.items()})
    program = f"""
        local routing = (function() {(Path(endpoint.__file__).parent / "routing.lua").read_text()} end)()
        for name, view in pairs({views}) do
            local found = routing.decide(view, {MAX_LAG})
            assert(found.primary or found.reason, name)
            print(string.format('{{"%s": ["%s", "%s"]}}', name, found.primary or "", table.concat(found.replicas)))
        end
        os.exit(0)"""
    script = 'printf %s "$1" > /tmp/cases.lua; printf "global\\n lua-load /tmp/cases.lua\\n" > /tmp/cfg; haproxy -c -f /tmp/cfg'
    labels = owned_objects.labels("test", "t-routing")
    output = run_container(engine(), ContainerDescription(image=IMAGE, command=["sh", "-c", script, "-", program], labels=labels))
    return {name: tuple(found) for line in output.splitlines() for name, found in json.loads(line).items()}


@pytest.mark.parametrize("name", CASES)
def test_routing(decisions, name):
    assert decisions[name] == CASES[name][1:]
