"""People test their programs with Pulumi's mocks, on machines without Docker, a backend or their secrets."""

import socket
import subprocess

import pulumi
import pytest

import topologies
from tests.program.test_hosts import HOSTS
from topologies.provision import component
from topologies.provision.resources.component_options import REFUSED


class Echo(pulumi.runtime.Mocks):
    """The mocks of Pulumi's guide."""

    def new_resource(self, args):
        return f"{args.name}_id", args.inputs

    def call(self, args):
        raise AssertionError(f"the program must not call {args.token}")


@pytest.fixture(autouse=True)
def nothing_else(monkeypatch):
    def forbidden(*arguments, **_options):
        raise AssertionError(f"a mocked program reaches nothing outside its process: {arguments}")

    monkeypatch.setattr(socket.socket, "connect", forbidden)
    monkeypatch.setattr(subprocess.Popen, "__init__", forbidden)
    monkeypatch.delenv("PULUMI_BACKEND_URL", raising=False)
    component._runs.clear()


def value_of(declaration, preview=False):
    values = []
    pulumi.runtime.set_mocks(Echo(), project="shop", stack="dev", preview=preview)
    pulumi.runtime.test(lambda: declaration().apply(values.append))()
    return values[0]


@pytest.mark.parametrize(
    ("kind", "fields", "scheme"),
    [
        (topologies.Standalone, {"passwords": {"app": {"env": "NOT_SET_IN_TESTS"}}, "engine": {"modules": "all"}}, "redis"),
        (topologies.Replication, {"tls": "required", "restore_from": {"stack": "old"}}, "rediss"),
        (topologies.Sentinel, {"endpoint": {}, "monitoring": {}, "backup": {"point_in_time": True}}, "redis"),
        (topologies.Cluster, {"hosts": HOSTS, "tls": "required", "backup": {"schedule": "0 3 * * *"}}, "rediss"),
    ],
    ids=["standalone", "replication", "sentinel", "cluster"],
)
def test_every_output_has_a_value(kind, fields, scheme):
    def declare():
        cache = kind("cache", **fields)
        return pulumi.Output.all(cache.connection, cache.credentials, cache.inventory, cache.network)

    connection, credentials, inventory, network = value_of(declare)

    assert connection["inside"]["url"].startswith(f"{scheme}://app:{credentials['app']}@")
    assert (inventory["stack"], network) == ("shop-dev-cache", "redis-shop-dev-cache")


@pytest.mark.parametrize("preview", [False, True])
def test_a_password_that_the_program_gives_is_in_the_url(preview):
    def declare():
        return topologies.Standalone("cache", passwords={"app": pulumi.Output.secret("my-own-password")}).connection

    assert "//app:my-own-password@" in value_of(declare, preview)["host"]["url"]


def test_an_invalid_spec_fails_the_test():
    with pytest.raises(pulumi.RunError, match=r"sentinel\.quorum is 4"):
        value_of(lambda: topologies.Sentinel("cache", sentinel={"quorum": 4}).network)


@pytest.mark.parametrize("option", REFUSED)
def test_an_option_that_cannot_work_is_refused(option):
    with pytest.raises(pulumi.RunError, match=f"remove the option {option} from the component cache"):
        value_of(lambda: topologies.Standalone("cache", pulumi.ResourceOptions(**{option: "set"})).network)
