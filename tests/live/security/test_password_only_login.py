"""Login with a password alone has the rights of `app`, while servers replay their append-only file with all rights."""

import contextlib

import pytest
import redis

from tests.live.faults import kill_servers
from tests.live.sandboxes import running_stack
from tests.smoke.checks import HANG_SECONDS
from tests.waiting import wait_until
from topologies.docker.containers.node_containers import Containers
from topologies.errors import ToolkitError
from topologies.operations.converge.closed_nodes import close_nodes, open_nodes
from topologies.operations.converge.logins import restore_logins_and_addresses
from topologies.servers.declared_users import restore_users
from topologies.servers.node_connections import Fleet, Link, endpoint, node_client

pytestmark = pytest.mark.live

SPEC = {"topology": "standalone", "password_only_login": True, "persistence": {"aof": {"fsync": "always"}}}
ENGINES = [{"name": "redis", "version": "7.0"}, {"name": "valkey", "version": "9.1"}]
SLOW = "for i = 1, 10000 do redis.call('INCR', 'counter'); redis.call('BITOP', 'NOT', 'inverse', 'bits') end"
COPY = "redis.call('RESTORE', KEYS[2], 0, redis.call('DUMP', KEYS[1])); redis.call('SWAPDB', 1, 2)"


def client_of(access, node="node-1"):
    host, port = endpoint(access.inventory.node(node))
    return redis.Redis.from_url(f"redis://:{access.credentials.password('app')}@{host}:{port}", protocol=2)


def refusal(access, node="node-1"):
    """Why a login with the password alone fails; empty when it works."""
    try:
        with client_of(access, node) as client:
            client.ping()
    except redis.RedisError as error:
        return str(error)
    return ""


def assert_no_administrator(client):
    for command in ("FLUSHALL", "RESTORE x 0 x", "SWAPDB 0 1", "CONFIG GET masterauth", "ACL LIST"):
        with pytest.raises(redis.exceptions.NoPermissionError):
            client.execute_command(*command.split())


def assert_complete(stack, access):
    def acl_file():
        """`restore_users` alone may turn the login on a moment before the start script has seen the end of the replay."""
        name = stack.container("node-1").exec_run(["readlink", "/data/active.acl"]).output.decode().strip()
        return "" if name.endswith("/users.acl") else f"it is {name!r}"

    wait_until("the declared ACL file", acl_file, HANG_SECONDS)
    admin = node_client(access, access.inventory.nodes[0], db=2)
    assert admin.get("swapped") == b"value"
    with client_of(access) as client:
        assert client.mget("by-transaction", "beside", "by-script", "counter") == [b"value", b"1", b"value", b"200000"]
        admin.acl_load()
        assert_no_administrator(client)


@pytest.mark.parametrize("engine", ENGINES, ids=lambda engine: "-".join(engine.values()))
def test_what_only_an_administrator_may_write_survives_a_restart_and_a_crash(engine, tmp_path, pytestconfig):
    with running_stack("replay", {**SPEC, "engine": engine}, tmp_path, pytestconfig) as stack:
        access = stack.access()
        node = access.inventory.nodes[0]
        admin, link = node_client(access, node), Link(access, node)
        admin.set("bits", bytes(64 * 1024))
        for _ in range(20):  # a replay that takes long enough for the convergence to meet it
            admin.eval(SLOW, 0)
        admin.set("original", "value")
        admin.pipeline().restore("by-transaction", 0, admin.dump("original")).set("beside", 1).execute()
        admin.execute_command("COPY", "original", "swapped", "DB", 1)
        admin.eval(COPY, 2, "original", "by-script")
        assert admin.info("persistence")["aof_rewrites"] == 0
        refusals = []

        def converge():
            try:
                restore_users(link, access)
            except ToolkitError as error:
                refusals.append(str(error))
            return refusal(access)

        def crash():
            kill_servers(stack, [node])
            wait_until("the login", converge, HANG_SECONDS, 0.01)
            assert_complete(stack, access)
            return "" if any("is loading its data" in text for text in refusals) else "the replay ended before it was asked"

        stack.container("node-1").restart()
        wait_until("the login", lambda: refusal(access), HANG_SECONDS)
        assert_complete(stack, access)
        wait_until("a crash after which the convergence meets the replay", crash, HANG_SECONDS)


def test_convergence_opens_the_login_only_when_acl_load_cannot_widen_it(start):
    stack = start(SPEC)
    access = stack.access()
    admin = node_client(access, access.inventory.nodes[0])

    def link_to(name):
        assert stack.container("node-1").exec_run(["ln", "-sf", f"/config/data/{name}", "/data/active.acl"]).exit_code == 0

    link_to("loading.acl")  # as between the end of the load and the start script's next look
    admin.acl_load()
    with Fleet(access) as fleet:
        assert not restore_logins_and_addresses(access, fleet, print)
        assert refusal(access)
        link_to("users.acl")
        assert restore_logins_and_addresses(access, fleet, print)
    with client_of(access) as client:
        assert client.ping()
        admin.acl_load()
        assert_no_administrator(client)


def check_it_is_turned_on_without_a_restart_at_nodes_and_sentinels(stack):
    access, started = stack.access(), stack.container("node-1").attrs["State"]["StartedAt"]
    assert all(refusal(access, node.name) for node in access.inventory.nodes)
    stack.configure(password_only_login="true")
    stack.up().ok()
    assert stack.container("node-1").attrs["State"]["StartedAt"] == started
    assert not any(refusal(access, node.name) for node in access.inventory.nodes)
    assert stack.script("connection", "--url").ok().output.startswith("redis+sentinel://:")
    with client_of(access) as client:
        assert client.ping()
        node_client(access, access.inventory.node("node-1")).acl_load()
        assert_no_administrator(client)
    sentinel = client_of(access, "sentinel-1")
    assert sentinel.sentinel_get_master_addr_by_name("main")
    with pytest.raises(redis.exceptions.NoPermissionError):
        sentinel.sentinel_failover("main")
    stack.script("verify").ok()


def check_a_node_that_is_closed_for_a_restore_refuses_it_also_after_a_restart(stack):
    access = stack.access()
    containers, nodes = Containers(access.inventory), access.inventory.data_nodes
    close_nodes(access, containers, nodes, "backup")
    assert all(refusal(access, node.name) for node in nodes)
    stack.container("node-2").restart()

    def not_following():
        with contextlib.suppress(redis.RedisError):
            if node_client(access, nodes[1]).info("replication")["master_link_status"] == "up":
                return ""
        return "no link"

    wait_until("node-2 to follow", not_following, HANG_SECONDS)
    assert "invalid username-password" in refusal(access, "node-2")
    open_nodes(access, containers, nodes)
    assert not any(refusal(access, node.name) for node in nodes)


def check_a_rotation_replaces_its_password_and_closes_its_connections(stack):
    former = stack.access()
    with client_of(former) as client:
        assert client.ping()
        stack.script("rotate", "passwords", "--user", "app", "--grace", "0s").ok()
        with pytest.raises(redis.ConnectionError):
            client.ping()
    access = stack.access()
    assert all(refusal(former, node.name) and not refusal(access, node.name) for node in access.inventory.nodes)


def check_it_is_turned_off_for_open_connections_too(stack):
    access = stack.access()
    with client_of(access) as client:
        assert client.ping()
        stack.configure(password_only_login="false")
        stack.up().ok()
        with pytest.raises(redis.ConnectionError):
            client.ping()
    stack.container("node-2").restart()
    stack.wait_healthy(access, HANG_SECONDS)
    assert all(refusal(access, node.name) for node in access.inventory.nodes)


@pytest.mark.full
def test_it_is_turned_on_and_off_at_a_sentinel_stack(make):
    stack = make({"topology": "sentinel", "replicas": 1, "memory": {"maxmemory": "64mb"}})
    check_it_is_turned_on_without_a_restart_at_nodes_and_sentinels(stack)
    check_a_node_that_is_closed_for_a_restore_refuses_it_also_after_a_restart(stack)
    check_a_rotation_replaces_its_password_and_closes_its_connections(stack)
    check_it_is_turned_off_for_open_connections_too(stack)
