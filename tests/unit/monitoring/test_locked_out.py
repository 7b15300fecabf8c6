"""The agent goes on where redis_exporter is locked out."""

import re

import pytest
from redis.exceptions import ConnectionError as RedisConnectionError
from redis.exceptions import ResponseError

from topologies.health.observing.obstacles import Obstacle
from topologies.monitoring import lasting_connection
from topologies.monitoring.alerts import AGENT_METRICS, ALERTS
from topologies.monitoring.info_metrics import BY_INFO_FIELD, metrics_from_info
from topologies.monitoring.lasting_connection import LastingConnection, Server
from topologies.monitoring.roles import Roles

SERVER = Server("redis://monitor@10.0.0.1:6379", "pw", "", {"stack": "shop", "node": "node-1", "kind": "data"})
INFO = "\r\n".join(f"{field}:0" for field in BY_INFO_FIELD) + (
    "\r\nmaxmemory_policy:noeviction\r\nrole:master\r\nrdb_last_bgsave_status:err\r\n"
    'errorstat_OOM:count=2\r\nerrorstat_a"b:count=1\r\nerrorstat_a:b:count=1x\r\ncmdstat_set:calls=1,rejected_calls=2\r\n'
    "slave0:ip=10.0.0.2,port=6379,state=online,offset=1,lag=3\r\nmaster0:name=main,status=ok\r\n"
)
NOT_FROM_THE_EXPORTER = ("redis_node_", "redis_shard_", "redis_backup_", "redis_operation", "redis_replica_lag", *AGENT_METRICS)


def stood_in():
    return metrics_from_info(lambda *command: INFO if command[0] == "INFO" else None)


def test_it_has_every_metric_of_the_exporter_that_an_alert_needs():
    needed = {name for alert in ALERTS for name in re.findall(r"\bredis_\w+", alert.condition)}
    present = set(re.findall(r"^\w+", stood_in(), re.MULTILINE))
    assert {name for name in needed if not name.startswith(NOT_FROM_THE_EXPORTER)} <= present


@pytest.mark.parametrize(
    "series",
    [
        "redis_rdb_last_bgsave_status{} 0",
        'redis_errors_total{err="a\\"b"} 1',
        'redis_connected_slave_lag_seconds{slave_ip="10.0.0.2",slave_port="6379",slave_state="online"} 3',
        'redis_sentinel_master_ckquorum_status{master_name="main"} 0',
    ],
)
def test_its_series_are_those_of_the_exporter(series):
    assert series in stood_in().splitlines()


def test_a_server_that_does_not_answer_has_no_metrics():
    assert metrics_from_info(lambda *_: None) == ""


class FakeServer:
    """Stands in for `new_connection` and for the connections that it makes."""

    def __init__(self):
        self.refusal, self.reply, self.opened = "", ["master", 0, []], 0

    def __call__(self, *_, **__):
        return self

    def connect(self):
        if self.refusal:
            raise RedisConnectionError(self.refusal)
        self.opened += 1

    def send_command(self, *_):
        pass

    def read_response(self):
        if isinstance(self.reply, Exception):
            raise self.reply
        return self.reply

    def disconnect(self):
        pass


@pytest.fixture
def server(monkeypatch):
    fake = FakeServer()
    monkeypatch.setattr(lasting_connection, "new_connection", fake)
    monkeypatch.setattr("topologies.monitoring.roles.ANSWER_SECONDS", 60)
    return fake


def test_a_connection_stays_when_the_server_accepts_no_other(server):
    connection = LastingConnection(SERVER)
    connection.renew_if_due()
    server.refusal = "max number of clients reached"
    connection.doubt()
    connection.renew_if_due()
    assert (connection.ask("ROLE"), connection.obstacle) == (server.reply, Obstacle.MAXCLIENTS)


def test_a_script_is_an_obstacle_for_as_long_as_it_runs(server):
    roles, usual = Roles(), server.reply
    roles.watch([SERVER])
    server.reply = ResponseError("BUSY Valkey is busy running a script.")
    assert 'cause="script"} 1' in roles.ask()
    server.reply = usual
    assert "obstacle" not in roles.ask()
    assert server.opened == 1


def test_a_stack_that_joins_costs_the_others_no_connection(server):
    roles = Roles()
    roles.watch([SERVER])
    roles.ask()
    server.refusal = "max number of clients reached"
    roles.watch([SERVER, Server("redis://monitor@10.0.1.1:6379", "pw", "", {"stack": "new", "kind": "data"})])
    assert re.findall(r'redis_node_up\{stack="(\w+)".* (\d)', roles.ask()) == [("shop", "1"), ("new", "0")]
