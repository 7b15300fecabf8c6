"""A node that is closed for a restore stays closed, whoever restores its users, whoever follows it, and when it starts again."""

import itertools
import subprocess
import threading
from collections.abc import Callable, Iterator
from contextlib import nullcontext
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any, cast

import pytest

from tests.unit.fake_connections import FakeFleet, FakeLink
from tests.unit.observations import blank, formed, inventory_of, observed, replicated
from topologies.docker.containers.node_containers import Containers
from topologies.errors import Busy, CheckFailed, HoldsData, Unreachable
from topologies.health.diagnosing.diagnosis import diagnose_servers
from topologies.health.diagnosing.problem_types import StackState
from topologies.health.diagnosing.problems import shape_problems
from topologies.health.observing.observation import Observation
from topologies.operations.converge import closed_nodes
from topologies.operations.converge.closed_nodes import replica_changes
from topologies.remedies import Remedy
from topologies.servers.closed_for_restore import closed_for, is_given_up, with_closed_for
from topologies.servers.declared_users import restore_users, users_of
from topologies.servers.node_connections import IDENTITY_PARAMETER, Link, identity, identity_problem
from topologies.servers.replies import Reply
from topologies.stack.inventory import Access, Credentials, NodeEntry

INVENTORY = inventory_of("replication")
NODE = INVENTORY.node("node-1")
BACKUP = "20261217T190000.123Z"
TITLE = f"{{title}} {identity('shop', 'node-1')}"
CLOSED = with_closed_for(TITLE, BACKUP)
ACCESS = Access(inventory=INVENTORY, credentials=Credentials.of(dict.fromkeys(INVENTORY.users["data"], "secret")))


@dataclass
class Server(FakeLink):
    """A server that keeps its users as ACL SETUSER made them. It knows three commands."""

    users: dict[str, list[str]] = field(default_factory=dict)

    def ask(self, *command: str | int) -> Reply:
        match [str(word) for word in command]:
            case ["ACL", "LIST"]:
                return [f"user {name} {' '.join(rules)}" for name, rules in self.users.items()]
            case ["ACL", "CAT"]:
                return ["all"]
            case ["ACL", "CAT", _] | ["COMMAND", "LIST"]:
                return ["get", "set", "psync"]
            case ["ACL", "SETUSER", name, "reset", *rules]:
                self.users[name] = rules
                return "OK"
            case ["ACL", "DELUSER", name]:
                del self.users[name]
                return 1
        return super().ask(*command)


@pytest.fixture
def server() -> Server:
    made = Server(NODE, {IDENTITY_PARAMETER: TITLE}, users={"default": ["off"]})
    restore_users(cast(Link, made), ACCESS)
    return made


def enabled(server: Server) -> set[str]:
    return {name for name, rules in server.users.items() if "on" in rules}


def test_users_are_made_as_declared_and_strangers_are_removed(server: Server) -> None:
    assert enabled(server) == set(INVENTORY.users["data"])
    server.users |= {"somebody": ["on", "nopass", "+@all"], "default": ["on", "nopass", "+@all"]}
    assert set(restore_users(cast(Link, server), ACCESS)) == {"somebody", "default"}
    assert enabled(server) == set(INVENTORY.users["data"])
    assert users_of(cast(Link, server), ACCESS) == {}
    assert ("CLIENT", "KILL", "USER", "default") in server.log


def test_a_user_that_gets_more_commands_keeps_its_connections(server: Server) -> None:
    declared = server.users["app"]
    server.users["app"] = [*declared, "-get"]
    server.log.clear()
    assert set(restore_users(cast(Link, server), ACCESS)) == {"app"}
    assert ("CLIENT", "KILL", "USER", "app") not in server.log
    server.users["app"] = [*declared[:-1], "~*", "nopass"]
    restore_users(cast(Link, server), ACCESS)
    assert ("CLIENT", "KILL", "USER", "app") in server.log


def test_restoring_the_users_of_a_closed_server_lets_no_application_in(server: Server) -> None:
    server.config[IDENTITY_PARAMETER] = CLOSED
    assert set(restore_users(cast(Link, server), ACCESS)) == {"app", "backup"}
    assert "app" not in enabled(server)
    assert {"admin", "replication", "backup"} <= enabled(server)
    assert users_of(cast(Link, server), ACCESS) == {}
    server.users["monitor"] = ["off"]  # by hand
    restore_users(cast(Link, server), ACCESS)
    assert "monitor" in enabled(server)
    assert "app" not in enabled(server)
    server.config[IDENTITY_PARAMETER] = with_closed_for(CLOSED, None)
    restore_users(cast(Link, server), ACCESS)
    assert "app" in enabled(server)


def test_nodes_close_and_open_in_one_exchange_once_everything_was_read(server: Server, monkeypatch: pytest.MonkeyPatch) -> None:
    """Writes of applications wait for it."""
    fleet = FakeFleet(INVENTORY, {})
    fleet.links = {NODE.name: server}
    monkeypatch.setattr(closed_nodes, "Fleet", lambda *_: nullcontext(fleet))
    for backup in (BACKUP, None):
        with closed_nodes.prepared_mark(ACCESS, [NODE], backup) as mark:
            assert ("app" in enabled(server)) is bool(backup), "nothing has changed yet"
            server.log.clear()
            mark()
        assert ("app" in enabled(server)) is not bool(backup)
        assert closed_for(server.config[IDENTITY_PARAMETER]) == backup
        assert not [words for words in server.log if words[1] in ("GET", "LIST", "CAT")]


class Killed(BaseException):
    """Nothing can react to it."""


class Shop:
    """A stack whose servers are in memory, and whose volumes are folders. `interrupt` raises in one of the steps of a change."""

    def __init__(self, folder: Path, monkeypatch: pytest.MonkeyPatch) -> None:
        self.folder, self.steps, self.at, self.error = folder, 0, 0, BaseException()
        self.servers, self.stopped, self.lock = {}, set[str](), threading.Lock()
        for node in INVENTORY.data_nodes:
            (folder / node.name).mkdir(parents=True)
            title = f"{{title}} {identity('shop', node.name)}"
            self.servers[node.name] = Server(node, {IDENTITY_PARAMETER: title}, users={"default": ["off"]})
            restore_users(cast(Link, self.servers[node.name]), ACCESS)
        monkeypatch.setattr(closed_nodes, "Fleet", self.connect)
        monkeypatch.setattr(closed_nodes, "observe_stack", lambda _: self.observe())

    def interrupt(self, at: int, error: BaseException) -> None:
        self.steps, self.at, self.error = 0, at, error

    def step(self) -> None:
        with self.lock:
            self.steps += 1
            if self.steps == self.at or (self.steps > self.at and isinstance(self.error, Killed)):
                raise self.error

    def connect(self, _: Access, nodes: Any) -> Any:
        fleet = FakeFleet(INVENTORY, {})
        fleet.links = {node.name: self.servers[node.name] for node in nodes}
        ask = fleet.each

        def each(question: Any, **_: Any) -> dict[str, Any]:
            def one(link: Server) -> Any:
                if link.node.name in self.stopped:
                    raise Unreachable("it is stopped")
                self.step()
                return question(link)

            return ask(one)

        fleet.each = each  # type: ignore[assignment, method-assign]
        return nullcontext(fleet)

    def run(self, node: NodeEntry, script: str) -> None:
        self.step()
        if node.name in self.stopped:
            raise CheckFailed("it is stopped")
        subprocess.run(["sh", "-c", script.replace("/data", str(self.folder / node.name))], check=True)

    def observe(self) -> Observation:
        states = {name: replace(state, closed_for=self.mark(name)) for name, state in replicated(INVENTORY).items()}
        return observed(INVENTORY, {name: state for name, state in states.items() if name not in self.stopped})

    def mark(self, name: str) -> str | None:
        return closed_for(self.servers[name].config[IDENTITY_PARAMETER])

    def closings(self) -> list[tuple[str | None, str | None]]:
        """Of each node: what the running server is closed for, and what its next start."""
        files = {name: self.folder / name / "fenced" for name in self.servers}
        return [(self.mark(name), file.read_text().strip() if file.exists() else None) for name, file in files.items()]

    def close(self, last_look: Callable[[], None] = lambda: None) -> None:
        closed_nodes.close_nodes(ACCESS, cast(Containers, self), INVENTORY.data_nodes, BACKUP, last_look)

    def open(self) -> None:
        closed_nodes.open_nodes(ACCESS, cast(Containers, self), INVENTORY.data_nodes)


ALL_OPEN = [(None, None)] * len(INVENTORY.data_nodes)
ALL_CLOSED = [(BACKUP, BACKUP)] * len(INVENTORY.data_nodes)


def interrupted_everywhere(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, error: BaseException, do: Callable[[Shop], None], is_closed: bool = False
) -> Iterator[Shop]:
    """The stack after `do` was interrupted in its first step, in the second, and so on."""
    for at in itertools.count(1):
        shop = Shop(tmp_path / str(at), monkeypatch)
        if is_closed:
            shop.close()
        shop.interrupt(at, error)
        try:
            do(shop)
        except type(error):
            yield shop
        else:
            assert at > 2 * len(INVENTORY.data_nodes)
            return


def test_a_closing_that_is_interrupted_leaves_the_stack_open(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Also for its next start: otherwise nobody would notice until then."""
    for shop in interrupted_everywhere(tmp_path, monkeypatch, KeyboardInterrupt(), Shop.close):
        assert shop.closings() == ALL_OPEN
        assert all("app" in enabled(server) for server in shop.servers.values())


def test_half_a_restore_stays_closed_when_its_next_try_is_interrupted(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    for shop in interrupted_everywhere(tmp_path, monkeypatch, KeyboardInterrupt(), Shop.close, is_closed=True):
        assert shop.closings() == ALL_CLOSED


def test_whenever_a_closing_is_killed_it_shows_and_gives_no_data_up_that_applications_can_change(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    for shop in interrupted_everywhere(tmp_path, monkeypatch, Killed(), Shop.close):
        closings = shop.closings()
        assert all(mark for mark, file in closings if file), "a node that starts closed is closed already"
        if any(is_given_up(name) for names in closings for name in names):
            assert all(mark and file for mark, file in closings)


def test_an_opening_that_is_killed_never_hides_a_closed_start(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    for shop in interrupted_everywhere(tmp_path, monkeypatch, Killed(), Shop.open, is_closed=True):
        assert all(mark for mark, file in shop.closings() if file)


def test_with_a_stopped_node_the_others_stay_as_they_are(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    shop = Shop(tmp_path, monkeypatch)
    shop.stopped = {"node-2"}
    with pytest.raises(CheckFailed, match="node-2 could not be closed"):
        shop.close()
    assert shop.closings() == ALL_OPEN
    shop.stopped = set()
    shop.close()
    assert shop.closings() == ALL_CLOSED
    shop.stopped = {"node-2"}
    with pytest.raises(CheckFailed, match="node-2 could not be opened"):
        shop.open()
    assert shop.closings() == ALL_CLOSED


def test_applications_that_have_written_until_they_were_locked_out_are_let_in_again(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    shop = Shop(tmp_path, monkeypatch)

    def look() -> None:
        assert not any("app" in enabled(server) for server in shop.servers.values())
        assert not any(is_given_up(name) for names in shop.closings() for name in names)
        raise HoldsData("it holds 3 keys")

    with pytest.raises(HoldsData):
        shop.close(look)
    assert shop.closings() == ALL_OPEN


def test_what_a_killed_last_look_has_closed_is_opened_by_the_next_run(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    shop = Shop(tmp_path, monkeypatch)

    def open_unchanged() -> list[tuple[str | None, str | None]]:
        closed_nodes.open_unchanged_nodes(ACCESS, cast(Containers, shop), shop.observe())
        return shop.closings()

    with pytest.raises(Killed):
        shop.close(lambda: shop.interrupt(1, Killed()))
    shop.interrupt(0, KeyboardInterrupt())
    assert open_unchanged() == ALL_OPEN
    shop.close()
    assert open_unchanged() == ALL_CLOSED


def test_data_is_given_up_only_while_every_node_is_closed() -> None:
    """An earlier release could leave nodes that closed when they started, weeks after applications had gone on."""
    states = replicated(INVENTORY)
    states["node-1"] = replace(states["node-1"], closed_for=BACKUP)
    assert closed_nodes.closed_purposes(ACCESS, observed(INVENTORY, states)) == {BACKUP, None}


def test_the_mark_in_the_title_leaves_the_rest_as_it_is() -> None:
    stopping = f"{TITLE} stopping"
    closed = with_closed_for(stopping, BACKUP)
    assert (closed_for(closed), closed_for(stopping)) == (BACKUP, None)
    assert closed.endswith(" stopping")  # topologies/node/handover.sh looks at the end
    assert with_closed_for(closed, None) == stopping
    assert identity_problem("shop", NODE, closed) is None


def test_a_closed_stack_serves_nobody_whatever_its_shape_and_other_work_has_to_wait() -> None:
    states = replicated(INVENTORY)
    assert diagnose_servers(observed(INVENTORY, states), INVENTORY).state is StackState.OK
    observation = observed(INVENTORY, {name: replace(state, closed_for=BACKUP) for name, state in states.items()})
    found = diagnose_servers(observation, INVENTORY)
    assert found.state is StackState.DOWN
    assert BACKUP in found.reasons[0]
    assert shape_problems(observation, INVENTORY) == ()
    with pytest.raises(Busy, match="a repair has to wait: node-1, node-2"):
        observation.require_open("a repair")


def test_nobody_is_told_to_restore_again_over_a_primary_that_is_open() -> None:
    states = replicated(INVENTORY)
    found = diagnose_servers(observed(INVENTORY, {**states, "node-2": replace(states["node-2"], closed_for=BACKUP)}), INVENTORY)
    assert found.state is StackState.DEGRADED
    assert [step.remedy for step in found.advice] == [Remedy.UP]


@pytest.mark.parametrize("topology", ["replication", "cluster"])
def test_a_replica_is_closed_exactly_when_its_primary_is(topology: str) -> None:
    inventory = inventory_of(topology, **({"replicas": 1} if topology == "cluster" else {}))
    states: dict[str, Any] = formed(inventory) if topology == "cluster" else replicated(inventory)
    assert replica_changes(observed(inventory, states), inventory) == {}
    primary, *others = [node.name for node in inventory.data_nodes if node.shard == inventory.data_nodes[0].shard]
    states[primary] = replace(states[primary], closed_for=BACKUP)
    assert replica_changes(observed(inventory, states), inventory) == dict.fromkeys(others, BACKUP)
    states |= {primary: replace(states[primary], closed_for=None), others[0]: replace(states[others[0]], closed_for=BACKUP)}
    assert replica_changes(observed(inventory, states), inventory) == {others[0]: None}
    states[others[0]] = replace(blank(others[0]), closed_for=BACKUP)
    assert others[0] not in replica_changes(observed(inventory, states), inventory)
