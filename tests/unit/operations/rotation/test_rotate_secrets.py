"""A rotation that is interrupted anywhere continues, and makes no third password."""

from collections.abc import Sequence
from datetime import UTC, datetime, timedelta
from typing import Any

import pytest

from tests.unit.observations import inventory_of
from topologies.errors import Busy, CheckFailed, UsageError
from topologies.operations.rotation import rotate_secrets
from topologies.security.certificate_authority import AUTHORITY_LIFE, new_authority
from topologies.security.password_generations import credentials, is_current
from topologies.security.rotation_phases import Rotation, Rotations, parse
from topologies.stack.inventory import Access, Credentials, Inventory
from topologies.stack.lock import RESTORE, UPDATE, Locks

USERS = ["admin", "app"]
KEY = "redis-topologies:rotation-of-shop"


class Killed(BaseException):
    """The process ends, whatever it does."""


class FakeStack:
    """A stack whose state follows its configuration; it can be killed before or after any call."""

    def __init__(self, inventory: Inventory) -> None:
        self.config: dict[str, str] = {}
        self.state: dict[str, Any] = credentials(USERS, {}, {})
        self.outputs = dict(self.state)
        self.inventory = inventory
        self.locks = Locks("shop")
        self.calls = 0
        self.dies_at = -1
        self.phases: list[tuple[int, str]] = []

    def _call(self) -> None:
        self.calls += 1
        if self.calls == self.dies_at:
            raise Killed

    def rotations(self) -> Rotations:
        self._call()
        return parse(self.config.get(KEY), "shop")

    def store_rotations(self, rotations: Rotations) -> None:
        self._call()
        self.config[KEY] = rotations.model_dump_json()
        self._call()

    def up(self, stack: str) -> str:
        self._call()
        wanted = parse(self.config.get(KEY), stack).for_passwords
        if not is_current(USERS, wanted, self.state):
            self.state = credentials(USERS, wanted, self.state)
        self._call()
        self.outputs = self.state
        self.phases.append((len(self.state["valid"]["app"]), self.state["passwords"]["app"]))
        return "done"

    def access(self) -> Access:
        return Access(
            inventory=self.inventory.model_validate({**self.inventory.model_dump(), "logins": self.outputs["logins"]}),
            credentials=Credentials.of(self.outputs["passwords"]),
        )


@pytest.fixture
def fake(monkeypatch: pytest.MonkeyPatch) -> FakeStack:
    inventory = inventory_of("standalone").model_copy(update={"stack": "shop", "users": {"data": dict.fromkeys(USERS, "+@all")}})
    made = FakeStack(inventory)
    monkeypatch.setattr(rotate_secrets, "update_stack", lambda stack: stack.up("shop"))
    return made


def rotate(fake: FakeStack, users: Sequence[str] = ()) -> Rotations:
    return rotate_secrets.rotate(fake, rotate_secrets.new_passwords(users, 0), lambda _line: None)


def test_both_passwords_are_valid_until_the_new_one_is_in_use(fake: FakeStack) -> None:
    old = fake.state["passwords"]["app"]
    done = rotate(fake, ["app"])
    new = fake.state["passwords"]["app"]
    assert new != old
    assert fake.phases == [(2, old), (2, new), (1, new)]
    assert not done.unfinished
    assert fake.state["valid"]["admin"] == {"1": fake.state["passwords"]["admin"]}


def test_each_step_is_reported_when_the_outputs_show_it(fake: FakeStack) -> None:
    old, told = fake.outputs["passwords"]["app"], []

    def report(line: str) -> None:
        told.append((line, fake.outputs["passwords"]["app"] == old, len(fake.outputs["valid"]["app"])))

    rotate_secrets.rotate(fake, rotate_secrets.new_passwords(["app"], 0), report)
    assert told == [
        ("servers accept a new password of app", True, 2),
        ("the new password is used by app", False, 2),
        ("revoked the old password of app", False, 1),
    ]


def test_it_says_until_when_the_old_password_works_also_when_it_continues(fake: FakeStack) -> None:
    first, again = [], []
    begun = rotate_secrets.rotate(fake, rotate_secrets.new_passwords(["app"], 86400), first.append, wait=False)
    rotate_secrets.rotate(fake, rotate_secrets.all_of(()), again.append, wait=False)
    deadline = f"old passwords are valid until {begun.ends:%Y-%m-%d %H:%M:%S} UTC: app"
    assert first[1:] == ["the new password is used by app", deadline]
    assert again == [deadline]
    assert len(fake.phases) == 2


def test_a_step_that_fails_is_not_reported(fake: FakeStack, monkeypatch: pytest.MonkeyPatch) -> None:
    told = []
    monkeypatch.setattr(rotate_secrets, "update_stack", lambda _inventory: "17 unchanged")
    with pytest.raises(CheckFailed, match="did not change the passwords of app"):
        rotate_secrets.rotate(fake, rotate_secrets.new_passwords(["app"], 0), told.append)
    assert told == []
    assert parse(fake.config[KEY], "shop").passwords["app"].phase == "accept"


def test_certificates_that_are_ordered_in_a_grace_period_do_not_wait_for_its_end(fake: FakeStack) -> None:
    rotate_secrets.rotate(fake, rotate_secrets.new_passwords(["app"], 86400), print, wait=False)
    fake.inventory = encrypted().model_copy(update={"users": fake.inventory.users})
    updates, told = len(fake.phases), []
    rotate_secrets.rotate(fake, rotate_secrets.new_certificates, told.append, wait=False)
    assert len(fake.phases) == updates + 1
    assert "all nodes have new certificates" in told[0]


def test_a_clone_with_an_old_configuration_finishes_the_rotation_that_another_has_begun(fake: FakeStack) -> None:
    rotate(fake, ["app"])
    stale = dict(fake.config)
    rotate_secrets.rotate(fake, rotate_secrets.new_passwords(["app"], 86400), print, wait=False)
    fake.config = stale
    rotate(fake, ["app"])
    assert list(fake.state["valid"]["app"]) == ["3"]


@pytest.mark.parametrize("running", [UPDATE, RESTORE])
def test_a_rotation_that_is_refused_leaves_nothing_for_the_next_update(fake: FakeStack, running: str) -> None:
    with fake.locks.hold(running), pytest.raises(Busy):
        rotate(fake)
    assert not fake.config


def test_killed_at_any_moment_the_same_command_finishes_the_same_rotation(fake: FakeStack) -> None:
    rotate(fake)
    for moment in range(1, fake.calls + 1):
        before = fake.state["logins"]["app"]["generation"]
        fake.calls, fake.dies_at = 0, moment
        with pytest.raises(Killed):
            rotate(fake)
        fake.dies_at = -1
        rotate(fake)
        assert list(fake.state["valid"]["app"]) == [str(before + 1)], f"killed at call {moment}"


def test_a_lost_configuration_does_not_make_a_third_password(fake: FakeStack) -> None:
    fake.dies_at = 8
    with pytest.raises(Killed):
        rotate(fake)
    fake.dies_at = -1
    assert len(fake.state["valid"]["app"]) == 2
    fake.config.clear()
    rotate(fake)
    assert list(fake.state["valid"]["app"]) == ["2"]


def test_an_unknown_user_is_refused_before_anything_changes(fake: FakeStack) -> None:
    with pytest.raises(UsageError, match="its users are admin, app"):
        rotate(fake, ["shop"])
    assert not fake.config


def encrypted(**tls: str) -> Inventory:
    inventory = inventory_of("standalone", tls={"mode": "required", **tls})
    return inventory.model_copy(update={"ca": new_authority("shop").certificates})


def test_an_authority_is_ordered_once_and_an_interrupted_rotation_continues() -> None:
    begin = rotate_secrets.new_authority(60)
    begun = begin(Rotations(), encrypted())
    assert begun.ca and begun.ca.phase == "accept"
    assert begin(begun, encrypted()) == begun
    done = Rotations(ca=Rotation(generation=begun.ca.generation, phase="done"))
    both = encrypted().model_copy(update={"ca": encrypted().ca + encrypted().ca})
    assert begin(done, both) == done, "the last update was interrupted: the former authority is still trusted"
    assert begin(done, encrypted()) != done


@pytest.mark.parametrize("begin", [rotate_secrets.new_certificates, rotate_secrets.new_authority(60)])
def test_certificates_that_the_toolkit_has_not_issued_are_refused_with_the_way_to_replace_them(
    begin: rotate_secrets.Begin,
) -> None:
    with pytest.raises(UsageError, match="`tls: preferred` in its spec makes some"):
        begin(Rotations(), inventory_of("standalone"))
    with pytest.raises(UsageError, match="/nowhere"):
        begin(Rotations(), encrypted(ca="/nowhere"))


@pytest.fixture
def ending(fake, request):
    """A stack whose authority has this many days left, and the rotations that `--if-due` has begun for it."""
    issued = datetime.now(UTC) - AUTHORITY_LIFE + timedelta(days=getattr(request, "param", 200))
    fake.inventory = fake.inventory.model_copy(update={"tls": True, "ca": new_authority("shop", issued).certificates})
    return rotate_secrets.rotate(fake, rotate_secrets.new_authority(AUTHORITY_LIFE.total_seconds()), print, wait=False)


@pytest.mark.parametrize(("ending", "days"), [(200, 170), (21, 14)], indirect=["ending"])
def test_a_new_authority_signs_before_the_old_one_ends(ending, days):
    assert abs(ending.ends - datetime.now(UTC) - timedelta(days=days)) < timedelta(hours=1)


def test_passwords_do_not_wait_for_an_authority_and_continue_after_every_kill(fake, ending):
    def new_password():
        return rotate_secrets.rotate(fake, rotate_secrets.new_passwords(["app"], 0), print, waits_for_authority=False)

    begun = fake.calls
    assert new_password().ca == ending.ca
    for step in range(1, fake.calls - begun + 1):
        fake.dies_at = fake.calls + step
        with pytest.raises(Killed):
            new_password()
        rotate_secrets.rotate(fake, rotate_secrets.all_of(()), print, wait=False)
        assert len(fake.outputs["valid"]["app"]) == 1


def test_only_a_grace_period_that_is_given_shortens_that_of_an_authority(fake, ending):
    assert rotate_secrets.new_authority(3600)(ending, fake.inventory) == ending
    assert rotate_secrets.rotate(fake, rotate_secrets.new_authority(0, shortens=True), print).ca.phase == "done"
