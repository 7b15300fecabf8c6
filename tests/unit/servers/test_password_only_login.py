"""With `password_only_login`, `default` is a copy of `app`, except while a server replays its append-only file."""

import pytest

from tests.unit.observations import inventory_of
from tests.unit.plan.test_nodes import plan_of
from tests.unit.servers.test_closed_for_restore import TITLE, Server
from topologies.errors import Unreachable
from topologies.plan.config_files import stack_files
from topologies.security.acl_rules import user_names
from topologies.servers.declared_users import restore_users, user_changes, users_for
from topologies.servers.node_connections import IDENTITY_PARAMETER
from topologies.stack.inventory import Access, Credentials

AT_START = ["off", "~*", "&*", "+@all"]
KILL = ("CLIENT", "KILL", "USER", "default")


def access_of(**fields):
    inventory = inventory_of("replication", **{"password_only_login": True, **fields})
    return Access(inventory=inventory, credentials=Credentials.of({user: f"of-{user}" for user in inventory.users["data"]}))


@pytest.fixture
def server():
    access = access_of()
    made = Server(access.inventory.nodes[0], {IDENTITY_PARAMETER: TITLE}, users={"default": AT_START})
    restore_users(made, access)
    made.log.clear()
    return made


def test_data_nodes_start_with_default_off_and_sentinels_with_it_on():
    plan = plan_of("sentinel", password_only_login=True)
    files = stack_files(plan, {user: f"of-{user}" for user in user_names(plan.spec)})
    loading, data, sentinel = (
        dict(line.split(" ", 2)[1:] for line in files[path].splitlines())
        for path in ("data/loading.acl", "data/users.acl", "sentinel/users.acl")
    )
    assert loading == data | {"default": "reset ~* &* +@all"}
    assert (data["default"], sentinel["default"]) == (data["app"], sentinel["app"])


def test_a_server_that_replays_its_file_keeps_the_rights_for_that(server):
    server.users["default"], server.info = AT_START, "loading:1\r\n"
    with pytest.raises(Unreachable, match="is loading its data"):
        restore_users(server, access_of())
    assert server.users["default"] == AT_START


@pytest.mark.parametrize("info", ["loading:0\r\n", "loading:1\r\nmaster_sync_in_progress:1\r\n"])
def test_any_other_server_gets_the_login(server, info):
    server.users["default"], server.info = AT_START, info
    restore_users(server, access_of())
    assert server.users["default"] == server.users["app"]
    assert KILL not in server.sent


def test_a_further_user_disconnects_no_application(server):
    assert "reports" in restore_users(server, access_of(users={"reports": "~* +get"}))
    assert KILL not in server.sent


def test_turning_it_off_disconnects_those_who_used_it(server):
    restore_users(server, access_of(password_only_login=False))
    assert server.users["default"] == ["off", "resetchannels"]
    assert KILL in server.sent


def test_closing_for_a_restore_also_stops_a_login_that_is_just_being_turned_on(server):
    server.users["default"], access = AT_START, access_of()
    _, commands = user_changes(server, access, users_for(server.node, access, is_closed=True))
    assert [command for command in commands if "default" in command] == [["ACL", "SETUSER", "default", "off"], list(KILL)]
