"""Whatever a test does to its sandbox, the next one finds it as new."""

import pytest
import redis

from topologies.servers.node_connections import Fleet, node_client
from topologies.util.waiting import wait_until


def on_primary(stack, user="admin"):
    return node_client(stack.access, stack.access.inventory.node(stack.primary("cart")), user)


def send(client, *command):
    """Returns the connection without reading the reply."""
    connection = client.connection_pool.get_connection()
    connection.send_command(*command)
    return connection


def test_faults_keys_scripts_and_functions_are_gone(redis_sandbox):
    client = redis_sandbox.client("admin")
    client.set("cart", "old")
    script = client.script_load("return 1")
    client.function_load("#!lua name=shop\nredis.register_function('one', function() return 1 end)")
    redis_sandbox.isolate()
    redis_sandbox.reset()
    assert (client.dbsize(), client.script_exists(script), client.function_list()) == (0, [False], [])


@pytest.mark.redis_sandbox(topology=["sentinel", "cluster"])
def test_parameters_and_users_are_as_declared_and_writes_are_not_paused(redis_sandbox):
    admin = on_primary(redis_sandbox)
    parameters, users = admin.config_get("maxmemory", "notify-*", "min-replicas-*"), admin.acl_users()
    admin.function_load("#!lua name=shop\nredis.register_function('one', function() return 1 end)")
    admin.config_set("maxmemory", "1", "notify-keyspace-events", "KEA", "min-replicas-to-write", "9")
    admin.execute_command("ACL SETUSER", "app", "-set")
    admin.execute_command("ACL SETUSER", "visitor", "on", "nopass")
    admin.client_pause(600_000, all=False)
    redis_sandbox.reset()
    assert (admin.config_get(*parameters), admin.acl_users(), admin.function_list()) == (parameters, users, [])
    assert redis_sandbox.client().set("cart", "book")


@pytest.mark.redis_sandbox(memory={"maxmemory": "16mb"})
def test_a_full_server_is_healthy_and_is_emptied(redis_sandbox):
    client = redis_sandbox.client()
    with pytest.raises(redis.OutOfMemoryError):
        for number in range(400):
            client.setrange(f"key:{number}", 100_000, "x")
    redis_sandbox.wait_until_healthy()
    redis_sandbox.reset()
    assert client.dbsize() == 0


def test_clients_that_were_left_waiting_get_nothing_of_the_next_test(redis_sandbox):
    client = redis_sandbox.client()
    left = [send(client, "BLPOP", "jobs", 0), send(client, "SUBSCRIBE", "news")]
    wait_until("both", lambda: "" if {"b", "P"} <= {found["flags"] for found in client.client_list()} else "not waiting", 30)
    redis_sandbox.reset()
    client.rpush("jobs", "new")
    assert (client.llen("jobs"), client.publish("news", "new")) == (1, 0)
    for connection in left:
        connection.disconnect()


@pytest.mark.parametrize(
    "command",
    [
        ("EVAL", "redis.call('SET', KEYS[1], 1) while true do end", 1, "cart"),
        ("CLIENT", "PAUSE", 600_000, "ALL"),
        ("ACL", "SETUSER", "admin", "resetpass"),
    ],
    ids=["endless script", "pause", "admin locked out"],
)
def test_a_server_that_no_longer_answers_is_restarted(redis_sandbox, command):
    def answers():
        with Fleet(redis_sandbox.access) as fleet:
            return "it answers" if "PONG" in fleet.each(lambda link: link.ask("PING")).values() else ""

    left = send(on_primary(redis_sandbox), *command)
    wait_until("its silence", answers, 30)
    redis_sandbox.reset()
    left.disconnect()
    assert redis_sandbox.client().set("cart", "book", nx=True)


@pytest.mark.redis_sandbox(topology=["cluster", "sentinel"])
def test_it_survives_the_next_crash_at_once(redis_sandbox):
    for value in (b"first", b"second"):
        with redis_sandbox.client() as client:
            assert client.set("cart", value, nx=True)
        redis_sandbox.crash(key="cart")
        redis_sandbox.wait_for_failover()
        with redis_sandbox.client() as client:
            assert client.get("cart") == value
        redis_sandbox.reset()
