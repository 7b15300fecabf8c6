"""Members of a swarm that are to be forgotten."""

from types import SimpleNamespace
from typing import Any

import pytest

from topologies.docker.swarm import membership
from topologies.docker.swarm.membership import outdated_members, remove_host, removed_hosts
from topologies.errors import CheckFailed, Unreachable
from topologies.spec.fields.stack import HostSpec


def member(address: str, state: str) -> dict[str, object]:
    return {"Status": {"State": state}, "ManagerStatus": {"Addr": f"{address}:2377"}}


@pytest.mark.parametrize(
    ("members", "outdated"),
    [
        ([member("10.0.0.1", "down"), member("10.0.0.1", "ready")], [0]),
        ([member("10.0.0.1", "down"), member("10.0.0.2", "ready")], []),
        ([member("10.0.0.9", "down"), member("10.0.0.9", "ready")], []),
        ([{"Status": {"State": "down"}}, {"Status": {"State": "ready"}}], []),
    ],
    ids=["made anew", "away", "of somebody else", "workers"],
)
def test_a_member_is_outdated_when_another_one_has_its_address(members: list[dict[str, object]], outdated: list[int]) -> None:
    assert outdated_members(members, {"10.0.0.1", "10.0.0.2"}) == [members[number] for number in outdated]


HOSTS = {name: HostSpec(docker=f"ssh://{name}", address=f"10.0.0.{number}") for number, name in enumerate("abc", start=1)}


def forget(monkeypatch: pytest.MonkeyPatch, addresses: dict[str, str], host: HostSpec = HOSTS["c"]) -> list[str]:
    """Forget `host`, which is down, in a swarm with members at these addresses; returns who was removed. `b` is silent, too."""
    members = [{"ID": name, **member(address, "down" if name == "c" else "ready")} for name, address in addresses.items()]
    removed: list[str] = []
    client: Any = SimpleNamespace(
        info=lambda: {"Swarm": {"NodeID": "a", "ControlAvailable": True, "Cluster": {"ID": "swarm"}}},
        api=SimpleNamespace(nodes=lambda: members),
    )
    monkeypatch.setattr(membership, "clients_or_errors", lambda _: {"a": client, "b": Unreachable("timed out")})
    monkeypatch.setattr(membership, "_remove", lambda _client, one: removed.append(one["ID"]))
    remove_host({name: HOSTS[name] for name in "ab"}, host)
    return removed


def test_a_lost_host_is_removed_once(monkeypatch: pytest.MonkeyPatch) -> None:
    assert forget(monkeypatch, {name: host.address for name, host in HOSTS.items()}) == ["c"]
    assert forget(monkeypatch, {"a": "192.168.1.1", "b": "10.0.0.2"}) == [], "only others are left, one with another address"


def test_a_lost_host_that_the_swarm_knows_by_another_address_is_not_taken_for_forgotten(monkeypatch: pytest.MonkeyPatch) -> None:
    """`join` leaves members of an existing swarm as they are."""
    found = {"a": "192.168.1.1", "b": "10.0.0.2", "c": "192.168.1.3"}
    with pytest.raises(CheckFailed, match=r"no manager at 10\.0\.0\.3, but 192\.168\.1\.3 may be the lost host"):
        forget(monkeypatch, found)
    assert forget(monkeypatch, found, HOSTS["c"].model_copy(update={"address": "192.168.1.3"})) == ["c"]
    assert forget(monkeypatch, found, HOSTS["c"].model_copy(update={"drained": True})) == [], "the manager is somebody else's"


@pytest.mark.parametrize(
    ("info", "state", "expected"),
    [
        ({"LiveRestoreEnabled": False, "FirewallBackend": {"Driver": "iptables+firewalld"}}, "inactive", ()),
        ({"LiveRestoreEnabled": True}, "active", ("live-restore",)),
        ({"FirewallBackend": {"Driver": "nftables+firewalld"}}, "inactive", ("the nftables firewall back end",)),
        ({"FirewallBackend": {"Driver": "nftables"}}, "active", ()),
    ],
)
def test_settings_that_rule_a_swarm_out_are_found(info, state, expected):
    assert membership.settings_against_swarm({**info, "Swarm": {"LocalNodeState": state}}) == expected


@pytest.mark.parametrize(("members", "removed"), [(["A"], ["c"]), (["A", "C"], [])])
def test_a_host_without_a_leader_was_removed_if_the_others_do_not_list_it(members, removed):
    infos = {
        "a": {"Swarm": {"NodeID": "A", "ControlAvailable": True, "Cluster": {"ID": "s1"}}},
        "c": {"Swarm": {"NodeID": "C", "ControlAvailable": True}},
    }
    manager = SimpleNamespace(api=SimpleNamespace(nodes=lambda: [{"ID": member} for member in members]))
    assert removed_hosts({"a": manager}, infos) == removed
