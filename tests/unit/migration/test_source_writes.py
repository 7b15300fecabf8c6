"""How users of a source lose the right to write, and nothing else."""

from types import SimpleNamespace
from typing import cast

import pytest

from topologies.errors import CheckFailed, Unreachable
from topologies.migration.source_server import Login, SourceConnection
from topologies.migration.source_writes import OWN_USER, SourceWrites, without_writes


@pytest.mark.parametrize(
    ("line", "rules"),
    [
        ("user default on nopass ~* &* +@all", ["-@write"]),
        (
            "user shop on #1f ~shop:* resetchannels -@all +get (~cache:* resetchannels -@all +set) (~x &* +@all)",
            ["-@write", "clearselectors", "(~cache:* resetchannels -@all +set -@write)", "(~x &* +@all -@write)"],
        ),
        ("user shop on #1f ~cart(old) &* +@all", ["-@write"]),
    ],
)
def test_every_rule_that_allows_writes_is_restricted(line: str, rules: list[str]) -> None:
    assert without_writes(line) == rules


def test_users_get_their_commands_back_and_keep_everything_else() -> None:
    """Passwords and users may have changed since the cut-over. The temporary user of a killed `migrate back` is deleted."""
    present = ["user shop on #2e ~* +@all -@write", "user new on #3d ~* +@all", f"user {OWN_USER} on #4c ~* +@all"]
    asked: list[tuple[str, ...]] = []
    server = cast(SourceConnection, SimpleNamespace(ask=lambda *_: present, ask_all=asked.extend))
    writes = SourceWrites({"10.0.0.5:6379": server}, ["10.0.0.5:6379"], are_stopped=False)
    lines = ["user shop on #1f ~* +@all", "user shop on #1f ~* -@all +set (~x &* +get) (~y +@all)", "user gone on #1f ~* +@all"]
    writes.allow({"10.0.0.5:6379": lines})
    commands = ("-@all", "+set", "clearselectors", "(~x &* +get)", "(~y +@all)")
    assert asked == [("ACL", "SETUSER", "shop", *commands), ("ACL", "DELUSER", OWN_USER)]


class Users:
    """A server that has nothing but users."""

    def __init__(self, *lines: str) -> None:
        self.rules = {name: rules for _, name, *rules in map(str.split, lines)}

    def ask(self, *words: str) -> object:
        match words:
            case "ACL", "SETUSER", name, "reset", *rules:
                self.rules[name] = [rule for rule in rules if rule not in ("on", "off")]
            case "ACL", "SETUSER", name, "-@write":
                self.rules[name] = [*(rule for rule in self.rules[name] if rule != "-@write"), "-@write"]
            case "ACL", "GETUSER", name:
                return list(self.rules[name])
            case "ACL", "DELUSER", name:
                del self.rules[name]
            case _:
                return [" ".join(["user", name, *rules]) for name, rules in self.rules.items()]
        return None


@pytest.mark.parametrize(
    ("present", "writers"),
    [
        ("user shop on #1f ~* +@all -@write", []),
        ("user shop on #1f ~* +@all", ["user shop on #1f ~* +@all"]),  # after a restart
        (
            "user shop on #2e ~* +@all",
            ["user shop on #2e ~* +@all"],
        ),  # after a rotation of passwords, or `redis-topologies up` of a stack
        ("user shop off #1f ~* +@all", []),
        ("user shop on #1f ~* +@all -@write +set", ["user shop on #1f ~* +@all -@write +set"]),
        (f"user {OWN_USER} on #3d ~* +@all", []),  # left by a killed `migrate back`
    ],
)
def test_users_who_may_write_again_are_noticed_whatever_else_has_changed(present: str, writers: list[str]) -> None:
    server = Users("user default off -@all -@write", present)
    before = dict(server.rules)
    found = SourceWrites({"10.0.0.5:6379": cast(SourceConnection, server)}, ["10.0.0.5:6379"], are_stopped=False).read_writers()
    assert found == {"10.0.0.5:6379": writers}
    assert {**server.rules, OWN_USER: None} == {**before, OWN_USER: None}


class Failing(Users):
    def __init__(self, subcommand, times):
        super().__init__()
        self.subcommand, self.times = subcommand, times

    def ask(self, *words):
        if words[1] == self.subcommand and self.times:
            self.times -= 1
            raise Unreachable("reset")
        return super().ask(*words)


def test_a_user_that_cannot_be_deleted_is_named_and_hides_no_earlier_error():
    servers = {"gone": Failing("DELUSER", 2), "idle": Failing("DELUSER", 1), "sound": Users()}
    said = rf"left on gone \(reset\): run `ACL DELUSER {OWN_USER}`.*the copy differs"
    with pytest.raises(Unreachable, match=said), SourceWrites(servers, ["gone"], are_stopped=False).own_user(Login()):
        raise CheckFailed("the copy differs")
    assert [name for name, server in servers.items() if OWN_USER in server.rules] == ["gone"]


def test_clients_that_stay_connected_to_the_source_are_reported():
    said = []
    SourceWrites({"a": Failing("KILL", 1), "b": Users()}, ["a", "b"], are_stopped=False).disconnect_clients(said.append)
    assert [line.partition(":")[0] for line in said] == ["the clients of a were not disconnected (reset)"]
