"""The deadlines that nodes are given, and what commands expect of nodes before and after them."""

from datetime import UTC, datetime, timedelta

from tests.unit.observations import inventory_of
from topologies.operations.rotation.revocations import revocations
from topologies.security.password_generations import OwnPasswords, credentials, password_hash
from topologies.servers.declared_users import users_for
from topologies.stack.inventory import Access, Credentials, Login
from topologies.stack.old_passwords import deadlines_of

USERS = ["admin", "app"]
HOUR = 3600


def rotated(state, phase, own=None, **grace):
    wanted = {user: {"generation": 2, "phase": phase, **grace} for user in USERS}
    return credentials(USERS, wanted, state, own or OwnPasswords())


def access_to(state, **spec):
    inventory = inventory_of("replication")
    logins = {user: Login.model_validate(login) for user, login in state["logins"].items()}
    changes = {"logins": logins, "users": {"data": dict.fromkeys(USERS, "+@all")}, "spec": inventory.spec | spec}
    return Access(inventory=inventory.model_copy(update=changes), credentials=Credentials.of(state["passwords"]))


def lines(access):
    return [line.split() for line in revocations(access).splitlines()]


def test_a_generated_password_gets_its_deadline_when_the_new_one_is_used():
    first = credentials(USERS, {}, {})
    accepted = rotated(first, "accept")
    assert lines(access_to(accepted)) == [], "the new password is among the valid ones, and must not end"

    used = rotated(accepted, "use", grace_seconds=HOUR)
    access = access_to(used)
    admin, application = lines(access)
    assert application[1:] == ["app", password_hash(first["passwords"]["app"])]
    assert HOUR - 60 < int(application[0]) - datetime.now(UTC).timestamp() <= HOUR
    assert {node.address for node in access.inventory.nodes} < set(admin[3:])
    assert rotated(used, "use", grace_seconds=2 * HOUR)["logins"] == used["logins"], "no later update moves it"
    assert lines(access_to(rotated(used, "done")))[1] == ["0", *application[1:]]


def test_a_grace_period_that_no_node_has_heard_of_begins_again():
    used = rotated(rotated(credentials(USERS, {}, {}), "accept"), "use", grace_seconds=HOUR)
    for user in USERS:
        used["logins"][user]["expires"] = {"1": (datetime.now(UTC) - timedelta(days=1)).isoformat()}
    again = rotated(used, "use", OwnPasswords(unannounced={"app": ["1"]}), grace_seconds=HOUR)
    assert (len(again["valid"]["app"]), len(again["valid"]["admin"])) == (2, 1)


def test_each_own_password_has_its_own_deadline_also_for_a_login_without_a_name():
    state = {}
    for password, seconds in (("first", 0), ("second", 2 * HOUR), ("third", HOUR)):
        state = credentials(USERS, {}, state, OwnPasswords(["app"], {"app": password}, seconds))
    found = [line[1:] for line in lines(access_to(state, password_only_login=True))]
    assert found == [[user, password_hash(password)] for password in ("second", "first") for user in ("app", "default")]


def test_no_repair_brings_a_password_back_after_its_deadline():
    state = rotated(rotated(credentials(USERS, {}, {}), "accept"), "use", grace_seconds=HOUR)
    state["logins"]["app"]["expires"] = {"1": datetime.now(UTC).isoformat()}
    access = access_to(state)
    assert deadlines_of(access.inventory.logins["app"])
    wanted = users_for(access.inventory.nodes[0], access, is_closed=False)
    assert (len(wanted["app"].passwords), len(wanted["admin"].passwords)) == (1, 2)
