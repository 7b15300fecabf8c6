"""What `redis-topologies up` does before Pulumi runs."""

from types import SimpleNamespace

import pytest

from tests.unit.projects import checkout
from topologies.provision.lifecycle import update_hosts
from topologies.provision.lifecycle.recovery import StackState
from topologies.spec.fields.stack import Spec


def test_a_forgotten_host_that_is_back_loses_its_old_containers_first(monkeypatch: pytest.MonkeyPatch, tmp_path) -> None:
    """The old containers have the same names as the new ones. The host's data is irrelevant while it is drained."""
    hosts = {
        name: {"docker": f"ssh://{name}", "address": f"10.0.0.{number}", "drained": name == "c"}
        for number, name in enumerate("abc", start=1)
    }
    spec = Spec.model_validate({"topology": "cluster", "tls": "required", "hosts": hosts})
    done: list[str] = []
    monkeypatch.setattr(update_hosts, "docker_client", lambda address: address)
    monkeypatch.setattr(update_hosts, "objects_of", lambda engines, _: [SimpleNamespace(id=engine) for engine in engines])
    monkeypatch.setattr(update_hosts, "remove_leftovers", lambda _, leftovers: done.extend(found.id for found in leftovers))
    monkeypatch.setattr(update_hosts, "require_no_old_copies", lambda _, host, __: done.append(f"data on {host}"))
    update_hosts.clean_newcomers(checkout(tmp_path).stack("shop"), spec, StackState(engines={"a": "ssh://a", "b": "ssh://b"}))
    assert done == ["ssh://c"]
    update_hosts.clean_newcomers(checkout(tmp_path).stack("shop"), spec, StackState(engines={"b": "ssh://b", "c": "ssh://c"}))
    assert done == ["ssh://c", "ssh://a", "data on a"]
