"""Problems that follow from the facts about hosts."""

from dataclasses import replace

import pytest

from topologies.docker.engine.engine_state import NO_LEADER
from topologies.docker.swarm.host_check import HostFacts, find_host_problems, seconds_ahead
from topologies.docker.swarm.network_probe import LARGE
from topologies.plan.addresses import addressing
from topologies.plan.nodes import make_plan
from topologies.spec.fields.stack import Spec

HOSTS = {name: {"docker": f"ssh://{name}", "address": f"10.0.0.{number}"} for number, name in enumerate("abc", start=1)}
PLAN = make_plan(Spec.model_validate({"topology": "cluster", "tls": "required", "hosts": HOSTS}), "shop", addressing(7))
READY = HostFacts("", version="28.2.2", swarm="s1", swarm_state="active", memory_bytes=16 * 1024**3, has_image=True)


def found(*changes: dict[str, object]) -> list[str]:
    changed = zip("abc", (*changes, {}, {}, {}), strict=False)
    facts = [replace(READY, **{"name": name, "member": f"member {name}", **change}) for name, change in changed]  # type: ignore[arg-type]
    return [f"{one.host}: {one.text}" for one in find_host_problems(facts, PLAN)]


def test_hosts_that_are_ready_have_no_problem() -> None:
    assert found() == found(*[{"version": "20.10.24"}] * 3) == []


@pytest.mark.parametrize(
    ("fact", "problem"),
    [
        ({"problem": "connection refused"}, "a: connection refused"),
        ({"version": "19.3.1"}, "a: its Docker engine is 19.3.1"),
        (
            {"version": "20.10.24"},
            "a: its Docker engine is 20.10.24, so removing a volume on b, c fails while it leads the swarm",
        ),
        ({"against_swarm": ("live-restore",)}, "a: its Docker engine uses live-restore, which rules out a swarm"),
        ({"clock_seconds": -90.0}, "a: its clock differs by -90 s from this machine's"),
        ({"memory_bytes": 1024**3}, "a: its nodes may use 1.6 GiB, but it has 1.0 GiB"),
        ({"blocked": {"b": ("TCP 7946", "UDP 4789", LARGE)}}, "a: it cannot reach b at TCP 7946, UDP 4789"),
        ({"blocked": {"b": (LARGE,)}}, "a: packets of 1,500 bytes to b get lost, so large values will"),
        (
            {"counts_as_down": True},
            "a: its Docker engine answers, but the swarm takes it for down, so its containers cannot start",
        ),
        ({"has_address": False}, "a: 10.0.0.1 is not an address of this machine"),
        ({"member": "member b"}, "b: it is the same machine as a"),
        ({"swarm": "", "lacks_leader": True}, f": {NO_LEADER}"),
        ({"swarm": "s2"}, ": the hosts have no common swarm"),
        ({"swarm": "", "swarm_state": "inactive"}, ": the hosts have no common swarm"),
    ],
)
def test_each_fact_that_hinders_is_a_problem_of_its_own(fact: dict[str, object], problem: str) -> None:
    assert found(fact) == [problem]


def test_a_host_that_the_swarm_has_removed_is_not_taken_for_a_swarm_without_a_leader() -> None:
    leaderless = {"swarm": "", "lacks_leader": True}
    assert found(leaderless, {"members": {"member b", "member c"}}) == ["a: the swarm has removed it, as `hosts forget` does"]
    assert found(leaderless, {"members": {"member a", "member b", "member c"}}) == [f": {NO_LEADER}"]


def test_what_does_not_reach_a_wrong_address_is_no_second_problem() -> None:
    assert found({"has_address": False}, {"blocked": {"a": ("UDP 4789",)}}) == ["a: 10.0.0.1 is not an address of this machine"]


def test_a_worker_of_a_swarm_is_told_to_become_a_manager() -> None:
    worker, common = found({"swarm": ""})
    assert (worker, common) == ("a: its engine is in a swarm that it does not manage", ": the hosts have no common swarm")


@pytest.mark.parametrize(("clock", "ahead"), [(105.0, 0.0), (130.0, 10.0), (95.0, -5.0)])
def test_the_time_that_an_engine_takes_to_answer_is_no_difference_of_clocks(clock: float, ahead: float) -> None:
    assert seconds_ahead(clock, asked=100.0, answered=120.0) == ahead
