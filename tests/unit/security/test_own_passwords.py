"""Passwords that the user chooses: through changes, rotations and interruptions, in specs, in URLs and in shells."""

import json
import string
import subprocess
from datetime import UTC, datetime, timedelta

import pytest
import redis

from tests.program.test_components import plan_of
from tests.unit.observations import inventory_of
from topologies.errors import InvalidInput, UsageError
from topologies.operations.rotation.progress import describe, is_unfinished
from topologies.operations.rotation.rotate_secrets import new_passwords
from topologies.plan import outputs
from topologies.security import password_generations
from topologies.security.password_generations import OwnPasswords, credentials, has_changed, is_current, with_server_hashes
from topologies.security.password_hashes import password_hash, server_hashes
from topologies.security.rotation_phases import Rotation, Rotations
from topologies.spec.load import parse_spec
from topologies.stack.connection_variables import assignment, url_of, variables
from topologies.stack.inventory import Login
from topologies.throwaway.isolation import isolated

USERS = ["admin", "app"]
HOUR = 3600
EVERY_CHARACTER = f" {string.punctuation} é密 "


class Clock(datetime):
    moment = datetime(2027, 1, 1, tzinfo=UTC)

    @classmethod
    def now(cls, _zone):
        return cls.moment


@pytest.fixture(autouse=True)
def wait(monkeypatch):
    monkeypatch.setattr(password_generations, "datetime", Clock)
    return lambda seconds: monkeypatch.setattr(Clock, "moment", Clock.moment + timedelta(seconds=seconds))


def up(known, password=None, rotation=None, **more):
    """An update that reads `password`; without one, an update by another command."""
    own = OwnPasswords(["app"], {"app": password} if password else {}, HOUR, **more)
    after = credentials(USERS, rotation or {}, known, own)
    assert known != after or is_current(USERS, rotation or {}, known, own)
    return after


def valid(state):
    return sorted(state["valid"]["app"].values())


def test_a_changed_password_is_valid_beside_the_old_one_until_the_grace_period_ends(wait):
    state = up(up({}, "first"), "second")
    assert (state["passwords"]["app"], valid(state)) == ("second", ["first", "second"])
    wait(HOUR - 1)
    assert up(state, "second") == up(state) == state
    wait(1)
    assert not is_current(USERS, {}, state, OwnPasswords(["app"]))
    assert valid(up(state)) == valid(up(state, "second")) == ["second"]


def test_each_old_password_has_its_own_grace_period(wait):
    state = up(up({}, "first"), "second")
    wait(HOUR / 2)
    state = up(state, "third")
    assert valid(state) == ["first", "second", "third"]
    wait(HOUR / 2)
    assert valid(up(state)) == ["second", "third"]


def test_going_back_to_the_old_password_keeps_it_for_good(wait):
    state = up(up(up({}, "first"), "second"), "first")
    assert (state["passwords"]["app"], valid(state)) == ("first", ["first", "second"])
    wait(HOUR)
    assert valid(up(state)) == ["first"]


def test_a_grace_period_that_never_reached_the_servers_begins_again(wait):
    interrupted = up(up({}, "first"), "second")
    wait(10 * HOUR)
    state = up(interrupted, "second", unannounced={"app": ["1"]})
    wait(HOUR - 1)
    assert valid(up(state)) == ["first", "second"]


@pytest.mark.parametrize("phases", [(), ("accept",), ("accept", "use")])
def test_generated_passwords_get_a_grace_period_too_also_in_the_middle_of_a_rotation(phases, wait):
    state, rotation = credentials(USERS, {}, {}), {}
    for phase in phases:
        rotation = {"app": {"generation": 2, "phase": phase}}
        state = credentials(USERS, rotation, state)
    own = up(state, "mine", rotation)
    assert valid(own) == sorted([*valid(state), "mine"])
    wait(HOUR)
    assert valid(up(own, rotation=rotation)) == ["mine"]


def test_no_rotation_and_no_missing_source_generates_an_own_password():
    state = up({}, "mine")
    assert up(state, rotation={"app": {"generation": 2, "phase": "accept"}}) == state
    with pytest.raises(InvalidInput, match="only `up` reads"):
        up({})


def test_a_password_stays_when_the_spec_no_longer_names_it():
    state = up({}, "mine")
    assert credentials(USERS, {}, state) == state


def test_a_preview_expects_a_change_from_an_output_that_it_does_not_know():
    inputs = {"users": USERS, "own": {"users": ["app"]}}
    assert has_changed({**inputs, "given": object()}, up({}, "mine"))
    assert not has_changed({**inputs, "given": '{"app": "mine"}'}, up({}, "mine"))


def test_the_inventory_has_no_hash_from_which_a_password_could_be_guessed(wait):
    state = up(up({}, "first"), "second")
    wait(HOUR)
    state = up(state, "third")
    for phase in ("accept", "use", "done"):  # the key changes
        state = up(state, rotation={"admin": {"generation": 2, "phase": phase}})
        assert not any(password_hash(word) in json.dumps(state["logins"]) for word in ("first", "second", "third"))
        assert with_server_hashes(state["logins"], state["passwords"])["app"]["also_valid"] == [password_hash("second")]
        assert server_hashes(state["logins"]["app"]["retired"], "app", state["passwords"]["admin"]) == [password_hash("first")]


def inventory_with(state):
    inventory = inventory_of("standalone")
    logins = {user: Login.model_validate(login) for user, login in state["logins"].items()}
    return inventory.model_copy(update={"logins": logins, "spec": {**inventory.spec, "passwords": {"app": {"env": "SHOP"}}}})


def test_rotate_leaves_own_passwords_out_and_says_how_to_change_one():
    inventory = inventory_with(up({}, "mine"))
    assert new_passwords((), 0)(Rotations(), inventory).passwords.keys() == inventory.users["data"].keys() - {"app"}
    with pytest.raises(UsageError, match="comes from the environment variable SHOP; change it there"):
        new_passwords(["app"], 0)(Rotations(), inventory)


def test_rotate_ends_a_grace_period_early():
    state = up(up({}, "leaked"), "new")
    begun = new_passwords(["app"], 0)(Rotations(), inventory_with(state))
    assert valid(up(state, rotation=begun.advanced(datetime.now(UTC)).for_passwords)) == ["new"]


def test_status_tells_the_end_of_the_grace_period_and_not_of_an_unfinished_rotation():
    inventory = inventory_with(up(up({}, "first"), "second"))
    earlier = Rotations(passwords={"app": Rotation(generation=1, phase="done")})
    assert not is_unfinished(earlier, inventory)
    assert [*describe(earlier, inventory, Clock.moment)] == ["the old password of app is valid until 2027-01-01 01:00:00 UTC"]
    assert [*describe(earlier, inventory, Clock.moment + timedelta(hours=1))] == [], "the nodes have revoked it"


@pytest.mark.parametrize(
    ("section", "said"),
    [
        ("hunter2", "a spec holds no secret"),
        ("{app: hunter2}", "a spec holds no secret"),
        ("{app: [hunter2]}", "a spec holds no secret"),
        ("{app: {}}", "must name one place"),
        ("{app: {file: a, env: B}}", "must name one place"),
        ("{app: {value: hunter2}}", "passwords.app.value is not a field"),
        ("{app: {config: password}}", "must be NAMESPACE:NAME"),
        ("{app: {config: 'redis-topologies:password'}}", "a namespace of your own"),
        ("{admin: {env: A}}", "a user of the toolkit"),
        ("{default: {env: A}}", "password_only_login"),
        ("{report: {env: A}}", "add the user to `users`"),
    ],
)
def test_a_wrong_section_is_refused_without_showing_a_password(section, said):
    problems = "\n".join(map(str, parse_spec(f"topology: standalone\npasswords: {section}").findings.problems))
    assert said in problems
    assert "hunter2" not in problems


def test_a_throwaway_stack_never_gets_a_real_password():
    assert "passwords" not in isolated({"topology": "standalone", "passwords": {"app": {"env": "SHOP"}}})


@pytest.mark.parametrize("password", [EVERY_CHARACTER, "a b$HOME`id`", "it's", "ends\\", "~", "%41"])
@pytest.mark.parametrize("fields", [{"topology": "standalone"}, {"topology": "sentinel", "endpoint": {}}])
def test_urls_and_variables_carry_any_password(fields, password):
    connection = outputs.connection(plan_of(**fields), {"app": password})
    lines = [assignment(name, value) for name, value in variables(connection, "host").items()]
    script = "\n".join([*lines, 'printf "%s\\n" "$REDIS_PASSWORD" "$REDIS_URL"'])
    in_shell, url = subprocess.run(["sh", "-c", script], capture_output=True, encoding="utf-8", check=True).stdout.splitlines()
    assert in_shell == password
    assert f"REDIS_URL={url}" in lines, "without quotes, so `docker run --env-file` reads it, too"
    for one in (url, url_of(connection, "inside")):
        assert redis.Redis.from_url(one).connection_pool.connection_kwargs["password"] == password
