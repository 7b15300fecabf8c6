"""Commands use the engine that the user's `docker` uses, and a stack that exists stays on its own."""

import os
import shlex
from pathlib import Path
from types import SimpleNamespace
from unittest.mock import patch

import pytest

from tests.docker_config import add_context, configure
from topologies.docker.engine import docker_context, engine_affinity
from topologies.docker.engine.docker_client import address_of
from topologies.docker.engine.docker_context import DEFAULT_ADDRESS, use_docker_context
from topologies.docker.engine.engine_affinity import forget_engine, on_its_engine, record_engine
from topologies.errors import InvalidInput, Unreachable
from topologies.provision.resources import provider_engine
from topologies.spec.fields.stack import Spec

COLIMA, SERVER, MINE = "unix:///colima.sock", "tcp://server.invalid:2376", "unix:///mine.sock"


@pytest.fixture(autouse=True)
def shell(tmp_path):
    add_context(tmp_path, "colima", COLIMA)
    add_context(tmp_path, "server", SERVER, with_certificates=True)
    configure(tmp_path, currentContext="colima")
    with patch.dict(os.environ, {"DOCKER_CONFIG": str(tmp_path), "XDG_STATE_HOME": str(tmp_path / "my state")}, clear=True):
        yield


@pytest.fixture
def default_socket(tmp_path, monkeypatch):
    (tmp_path / "default.sock").touch()
    for module in (docker_context, engine_affinity, provider_engine):
        monkeypatch.setattr(module, "DEFAULT_ADDRESS", f"unix://{tmp_path}/default.sock")
    return docker_context.DEFAULT_ADDRESS


@pytest.fixture
def objects(monkeypatch):
    """What each engine has of the stack, by address. Other engines do not answer."""
    found = {}
    monkeypatch.setattr(engine_affinity, "_objects", lambda endpoint, *_: found.get(endpoint.address))
    return found


def deploy(**variables):
    with patch.dict(os.environ, variables):
        record_engine("shop", "owner")


def engine_of_command(owner="owner"):
    use_docker_context()
    on_its_engine(SimpleNamespace(name="shop", owner=owner))
    return os.environ["DOCKER_HOST"]


@pytest.mark.parametrize(
    ("variables", "expected"),
    [
        ({}, COLIMA),
        ({"DOCKER_CONTEXT": "server"}, SERVER),
        ({"DOCKER_CONTEXT": "default"}, DEFAULT_ADDRESS),
        ({"DOCKER_CONTEXT": "server", "DOCKER_HOST": MINE}, MINE),
        ({"DOCKER_CONFIG": "/nonexistent"}, DEFAULT_ADDRESS),
    ],
)
def test_the_order_is_that_of_the_docker_command(variables, expected):
    os.environ.update(variables)
    assert address_of() == expected
    use_docker_context()
    assert (os.environ["DOCKER_HOST"], os.environ.get("DOCKER_CONTEXT")) == (expected, None)
    assert ("DOCKER_CERT_PATH" in os.environ) == (expected == SERVER)


def test_a_missing_context_is_an_error_only_when_an_engine_is_needed(tmp_path):
    configure(tmp_path, currentContext="removed")
    use_docker_context()
    with pytest.raises(Unreachable, match="docker context use default"):
        address_of()


def test_a_link_to_the_default_socket_is_the_default_engine(tmp_path, default_socket):
    (tmp_path / "desktop.sock").symlink_to("default.sock")
    add_context(tmp_path, "desktop", f"unix://{tmp_path}/desktop.sock")
    configure(tmp_path, currentContext="desktop")
    assert address_of() == default_socket


@pytest.mark.parametrize(
    ("there", "here", "expected"),
    [
        pytest.param({"node"}, set(), MINE, id="another context"),
        pytest.param({"node"}, None, MINE, id="the chosen engine is off"),
        pytest.param({"node"}, {"stray"}, MINE, id="both have something"),
        pytest.param({"node"}, {"node"}, COLIMA, id="one engine with two addresses"),
        pytest.param(None, {"node"}, COLIMA, id="the engine has a new address"),
        pytest.param(set(), set(), COLIMA, id="the stack was deleted"),
    ],
)
def test_a_stack_stays_on_its_engine(objects, capsys, there, here, expected):
    deploy(DOCKER_HOST=MINE)
    objects.update({MINE: there, COLIMA: here})
    assert engine_of_command() == expected
    assert (f"at {MINE}, but your `docker` uses {COLIMA}" in capsys.readouterr().err) == (expected == MINE)


def test_a_stack_whose_engine_is_off_is_not_created_on_another(objects):
    deploy(DOCKER_HOST=MINE)
    objects[COLIMA] = set()
    with pytest.raises(Unreachable, match="does not answer") as refusal:
        engine_of_command()
    assert engine_of_command(owner="of another backend") == COLIMA
    Path(*shlex.split(str(refusal.value).partition(": rm ")[2])).unlink()
    assert engine_of_command() == COLIMA


@pytest.mark.usefixtures("objects")
def test_a_deleted_stack_is_bound_to_no_engine():
    deploy(DOCKER_HOST=MINE)
    forget_engine("shop", "owner")
    assert engine_of_command() == COLIMA


@pytest.mark.parametrize(("deployed", "chosen", "address"), [("server", "colima", SERVER), ("colima", "server", COLIMA)])
def test_certificates_go_with_their_engine(objects, deployed, chosen, address):
    deploy(DOCKER_CONTEXT=deployed)
    objects[address], os.environ["DOCKER_CONTEXT"] = {"node"}, chosen
    assert (engine_of_command(), "DOCKER_CERT_PATH" in os.environ) == (address, address == SERVER)


def test_a_stack_of_an_earlier_release_is_found_at_the_default_socket(objects, default_socket):
    assert engine_of_command() == COLIMA
    objects[default_socket] = {"node"}
    assert engine_of_command() == default_socket


def test_plain_pulumi_is_told_what_to_export(objects, default_socket):
    spec = Spec(topology="standalone")
    with pytest.raises(InvalidInput, match=f"would use {default_socket}.*export DOCKER_HOST={COLIMA}"):
        provider_engine.bind_to_engine(spec, "shop", "owner")
    deploy(DOCKER_HOST=MINE)
    objects[MINE] = {"node"}
    with pytest.raises(InvalidInput, match=f"export DOCKER_HOST={MINE}"):
        provider_engine.bind_to_engine(spec, "shop", "owner")
