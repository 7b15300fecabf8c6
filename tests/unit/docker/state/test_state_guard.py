"""Which states count as older than their stack, and what replaces them."""

from types import SimpleNamespace

import pytest

from tests.unit.states import resource, state_of
from topologies.docker.state import state_guard
from topologies.docker.state.state_guard import OlderState, StateGuard
from topologies.security.password_generations import password_hash
from topologies.stack.generation import Generation
from topologies.stack.state_copy import StateCopy
from topologies.stack.state_resources import resources_in


class Host:
    has_nodes = True
    missing_folder = None

    def __init__(self, state, accepts="first"):
        self.copy = state and StateCopy.unpack(StateCopy.of(state, "shop").pack(), "shop")
        self.accepted_passwords = {"app": {password_hash(accepts)}}

    def write(self, copy):
        self.copy = copy


@pytest.fixture(autouse=True)
def hosts_in_place_of_engines(monkeypatch):
    monkeypatch.setattr(state_guard, "StateOnHost", lambda host, *_: host)


def guard(state, *hosts, decrypt=dict):
    home = SimpleNamespace(
        name="shop", export=lambda: state, local_export=lambda: state, state=state, decrypt=decrypt, forget=lambda: None
    )
    return StateGuard(home, "shop", "owner", hosts)


GROWN = state_of("5-x", nodes="ab", hour=5)
OLDER = {
    "lacks a node": (state_of("4-x"), [Host(GROWN)]),
    "was copied in the middle of the update": (state_of("5-x"), [Host(GROWN)]),
    "whatever its clock says": (state_of("4-x", hour=9), [Host(GROWN)]),
    "has run an update of its own": (state_of("5-y"), [Host(GROWN)]),
    "agrees with a host that was away": (state_of("4-x"), [Host(GROWN), Host(state_of("4-x"))]),
    "is of an earlier release": (state_of(), [Host(GROWN)]),
    "is of a former stack of that name": (state_of("9-x", "former"), [Host(GROWN)]),
    "does not have the stack": ({}, [Host(GROWN)]),
}
CURRENT = {
    "has the same content": (state_of("4-x", nodes="ab"), [Host(GROWN)]),
    "is of a killed update": (state_of("6-x", nodes="abc"), [Host(GROWN)]),
    "was refreshed": (state_of("5-x", hour=6), [Host(GROWN)]),
    "was updated by an earlier release since": (state_of(hour=6), [Host(GROWN)]),
    "has no copy yet": (state_of(), [Host(None)]),
}


@pytest.mark.parametrize(("state", "hosts"), OLDER.values(), ids=OLDER)
def test_an_older_state_is_refused_and_never_replaces_a_copy(state, hosts):
    with pytest.raises(OlderState, match="recover --stack shop"):
        guard(state, *hosts).require_current()
    guard(state, *hosts).save()
    assert hosts[0].copy.generation == Generation(5, "x")


@pytest.mark.parametrize(("state", "hosts"), CURRENT.values(), ids=CURRENT)
def test_a_current_state_gets_the_next_generation(state, hosts):
    assert guard(state, *hosts).require_current().number == (6 if hosts[0].copy else 1)


@pytest.mark.parametrize("copy", [None, GROWN])
def test_after_a_rotation_by_an_earlier_release_no_outdated_copy_is_offered(copy):
    with pytest.raises(OlderState, match="has no copy of its current state"):
        guard(state_of(), Host(copy, accepts="second")).catch_up()


@pytest.mark.parametrize("is_written_late", [False, True])
def test_an_update_saves_no_state_but_its_own(is_written_late):
    state, host = GROWN, Host(GROWN)
    for nodes in ("abc", "abcd", "abcde"):
        generation = guard(state, host).require_current(nodes)
        previous, state = state, state_of(str(generation), nodes=nodes)
        guard(previous if is_written_late else state, host).save(generation)
    assert host.copy.generation == (Generation(5, "x") if is_written_late else generation)


def test_a_stack_whose_passphrase_is_lost_can_start_again():
    assert guard({}, Host(GROWN), decrypt=lambda _: None).require_current().number == 6


def test_updates_without_changes_do_not_let_a_state_overtake_another():
    start = idle = Generation(1, "x")
    for _ in range(3):
        idle = idle.following([start], "the same")
    assert idle.is_behind([start.following([start], "an edit")])


def test_the_resources_of_a_users_program_are_neither_copied_nor_replaced():
    copy = StateCopy.of(state_of("2-x", nodes="b", others=[resource("private")], hour=2, provider="2"), "shop")
    assert "private" not in str(copy.state) and "hour" not in str(copy.state)
    older = state_of("1-x", others=[resource("app", dependencies=["a", "convergence"])])
    merged = {entry["urn"]: entry for entry in resources_in(copy.merged_into(older))}
    assert [urn for urn in merged if urn in ("a", "b", "convergence", "app")] == ["b", "convergence", "app"]
    assert (merged["app"]["dependencies"], merged["b"]["provider"]) == (["convergence"], "docker::1")
    assert merged["root"]["outputs"] == {"hour": 1}


@pytest.mark.parametrize(
    ("copies", "is_saved"), [([GROWN], True), ([GROWN, None], False), ([state_of("4-x")], False), ([], False)]
)
def test_a_state_counts_as_saved_only_if_the_check_has_seen_it_on_every_host(copies, is_saved):
    checking = guard(GROWN, *map(Host, copies))
    assert not checking.is_saved()
    checking.require_current()
    assert checking.is_saved() == is_saved
