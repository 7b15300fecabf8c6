"""`connection` prints what an application can use as it is."""

import json

import pytest

from tests.unit.observations import inventory_of
from topologies.commands import connection as command
from topologies.commands._command import exit_code
from topologies.errors import ExitCode
from topologies.plan.addresses import addressing
from topologies.plan.nodes import make_plan
from topologies.plan.outputs import connection
from topologies.spec.fields.stack import Spec
from topologies.stack.inventory import Access, Credentials
from topologies.stack.stack import Stack

PASSWORDS = {"app": "secret", "admin": "other"}


@pytest.fixture
def printed(monkeypatch, capsys):
    def run(topology, *options, code=ExitCode.OK, answering="node-1-1", **fields):
        plan = make_plan(Spec.model_validate({"topology": topology, **fields}), "shop", addressing(7), "0123456789ab")
        access = Access(inventory=inventory_of(topology, **fields), credentials=Credentials.of(PASSWORDS))
        monkeypatch.setattr(Stack, "connection", lambda _stack: connection(plan, PASSWORDS, "PEM"))
        monkeypatch.setattr(Stack, "access", lambda _stack: access)
        monkeypatch.setattr(command, "only_primary", lambda _access: None)
        monkeypatch.setattr(command, "primary_name", lambda _access: "node-2")
        monkeypatch.setattr(command, "first_contact", lambda _access: answering)
        assert exit_code(command.main, ["--stack", "shop", *options]) == code
        return "".join(capsys.readouterr()).strip()

    return run


def test_the_url_is_for_this_machine_or_for_containers(printed):
    node = inventory_of("standalone").nodes[0]
    assert printed("standalone", "--url") == f"redis://app:secret@127.0.0.1:{node.host_port}/0"
    assert printed("standalone", "--url", "--inside", tls="required") == f"rediss://app:secret@{node.address}:6380/0"


def test_the_url_of_a_replication_stack_names_the_node_that_is_primary(printed):
    primary = inventory_of("replication").node("node-2")
    assert printed("replication", "--url") == f"redis://app:secret@127.0.0.1:{primary.host_port}/0"


def test_under_sentinel_the_variables_name_no_data_node(printed):
    sentinels = ",".join(f"{node.address}:26379" for node in inventory_of("sentinel").sentinels)
    assert printed("sentinel", "--env", "--inside").splitlines() == [
        f"REDIS_URL=redis+sentinel://app:secret@{sentinels}/main",
        "REDIS_USERNAME=app",
        "REDIS_PASSWORD=secret",
        "REDIS_TLS=false",
        "REDIS_NETWORK=redis-shop",
        f"REDIS_SENTINELS={sentinels}",
        "REDIS_SENTINEL_SERVICE=main",
    ]


def test_the_variables_of_a_cluster_name_every_node(printed):
    found = dict(line.split("=") for line in printed("cluster", "--env").splitlines())
    nodes = [f"127.0.0.1:{node.host_port}" for node in inventory_of("cluster").data_nodes]
    assert sorted(found["REDIS_NODES"].split(",")) == sorted(nodes)
    assert f"{found['REDIS_HOST']}:{found['REDIS_PORT']}" == nodes[0]


@pytest.mark.parametrize("name", ["node-1-2", "node-2-1", "node-3-2"])
def test_every_url_of_a_cluster_names_the_node_that_answers(printed, name):
    node = inventory_of("cluster", tls="preferred").node(name)
    found = json.loads(printed("cluster", "--json", answering=name, tls="preferred"))
    assert found["host"]["url"] == f"rediss://app:secret@127.0.0.1:{node.host_port}/0"
    assert found["plaintext"]["inside"]["url"] == f"redis://app:secret@{node.address}:6379/0"


def test_a_cluster_that_does_not_answer_still_has_a_url(printed):
    url, warning = printed("cluster", "--url", "--inside", answering=None).splitlines()
    assert url.endswith(f"@{inventory_of('cluster').node('node-1-1').address}:6379/0")
    assert "no node answers" in warning


def test_another_user_replaces_the_login_everywhere(printed):
    text = printed("cluster", "--json", "--user", "admin", tls="preferred")
    assert "secret" not in text
    assert json.loads(text)["plaintext"]["inside"]["url"].startswith("redis://admin:other@")
    assert (json.loads(text)["username"], json.loads(text)["password"]) == ("admin", "other")


@pytest.mark.parametrize("topology", ["standalone", "replication", "sentinel", "cluster"])
def test_the_summary_hides_the_password(printed, topology):
    text = printed(topology)
    assert "://app:***@127.0.0.1:" in text
    assert "secret" not in text


def test_an_unknown_user_and_two_formats_are_refused(printed):
    assert "known users are app, admin" in printed("cluster", "--user", "bob", code=ExitCode.USAGE)
    assert "use one of them" in printed("cluster", "--url", "--env", code=ExitCode.USAGE)
