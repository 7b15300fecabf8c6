"""What a killed Pulumi leaves in the state and on the engine."""

from contextlib import nullcontext
from types import SimpleNamespace

import pytest

from topologies.errors import CheckFailed, Unreachable
from topologies.paths import PROJECT_FOLDER
from topologies.provision.lifecycle import recovery
from topologies.provision.lifecycle.recovery import StackState, parse_state
from topologies.provision.preflight import same_machines
from topologies.spec.fields.stack import HostSpec
from topologies.stack.pulumi_cli.pulumi_stack import PulumiStack
from topologies.stack.spec_project import SpecProject, SpecStack

URN = "urn:pulumi:cluster::redis-topologies::docker:index/container:Container::"


def stack(name="shop"):
    return SpecProject(PROJECT_FOLDER).stack(name)


def test_a_stack_that_was_never_up_has_an_empty_state() -> None:
    assert parse_state({"version": 3}) == StackState((), frozenset())
    assert parse_state({"version": 3, "deployment": {"resources": None, "pending_operations": None}}) == StackState(
        (), frozenset()
    )


def test_the_state_gives_ids_and_what_was_cut_off() -> None:
    exported = {
        "deployment": {
            "resources": [{"urn": URN + "node-1", "id": "abc"}, {"urn": "urn:pulumi:the-stack-itself"}],
            "pending_operations": [{"type": "creating", "resource": {"urn": URN + "node-2"}}],
        }
    }
    assert parse_state(exported) == StackState(("creating node-2",), frozenset({"abc"}))


def test_containers_that_should_run_are_named_and_the_carrier_is_not() -> None:
    def container(name: str, **inputs: object) -> dict[str, object]:
        return {"type": "docker:index/container:Container", "id": f"{name}-id", "inputs": {"name": name, **inputs}}

    resources = [container("redis-x-node-1"), container("redis-x-node-2"), container("redis-x-carrier", mustRun=False)]
    state = parse_state({"deployment": {"resources": resources}})
    assert sorted(state.running.values()) == ["redis-x-node-1", "redis-x-node-2"]


def test_the_state_names_the_engines_of_a_stack_on_several_hosts() -> None:
    """Pulumi's default provider stands for the local Docker engine."""
    providers = {"host-b": "ssh://b", "host-a": "ssh://a", "default_5_2_0": "unix:///other.sock"}
    prefix = "urn:pulumi:shop::redis-topologies::redis:topology:Topology$pulumi:providers:docker::"
    resources = [
        {"urn": prefix + name, "id": name, "type": "pulumi:providers:docker", "inputs": {"host": host}}
        for name, host in providers.items()
    ]
    assert parse_state({"deployment": {"resources": resources}}).engines == {"b": "ssh://b", "a": "ssh://a"}
    assert parse_state({"deployment": {"resources": resources[2:]}}).engines == {}


def test_what_is_on_a_host_that_does_not_answer_is_left_out() -> None:
    """That covers the host's provider and its resources, the host's files, and the gates of its nodes."""
    prefix = "urn:pulumi:shop::redis-topologies::redis:topology:Topology$"

    def made(kind: str, name: str, host: str = "", **inputs: object) -> dict[str, object]:
        provider = {"provider": f"{prefix}pulumi:providers:docker::host-{host}::some-id"} if host else {}
        return {"urn": f"{prefix}{kind}::{name}", "id": f"{name}-id", "type": kind, "inputs": inputs, **provider}

    resources = [
        *({**made("pulumi:providers:docker", f"host-{name}"), "inputs": {"host": f"ssh://{name}"}} for name in "ab"),
        *(made("docker:index/container:Container", f"node-{number}-1", host) for number, host in enumerate("ab", start=1)),
        *(made("pulumi-python:dynamic/redis:Gate", f"node-{number}-1-gate") for number in (1, 2)),
        *(made("pulumi-python:dynamic/redis:Files", f"files-{name}") for name in "ab"),
    ]
    state = parse_state({"deployment": {"resources": resources}}, absent_hosts=["b"])
    assert [urn.rpartition("::")[2] for urn in state.absent] == ["host-b", "node-2-1", "node-2-1-gate", "files-b"]
    assert (list(state.running), state.engines) == (["node-1-1-id"], {"a": "ssh://a"})
    assert len(state.options) == 2 * len(state.absent)


def test_a_backup_agent_on_another_machine_is_not_taken_for_gone(monkeypatch: pytest.MonkeyPatch) -> None:
    """Both machines' engines have the same address, so after a refresh here Pulumi would create a second agent."""
    credentials = {
        "urn": "urn:pulumi:shop::redis-topologies::redis:topology:Topology$pulumi-python:dynamic/redis:Credentials::credentials",
        "id": "credentials",
        "type": "pulumi-python:dynamic/redis:Credentials",
        "inputs": {"stack": "shop", "agent_engine": {"id": "of the image", "machine": "one.example"}},
    }
    exported = {"deployment": {"resources": [credentials], "pending_operations": [{"type": "updating", "resource": credentials}]}}
    monkeypatch.setattr(recovery, "end_orphaned_plugins", lambda _: None)
    monkeypatch.setattr(PulumiStack, "state", exported)
    monkeypatch.setattr(PulumiStack, "run_in_terminal", lambda *_: pytest.fail("Pulumi has read what exists here"))
    monkeypatch.setattr(recovery, "this_engine", lambda: {"id": "of the image", "machine": "two.example"}, raising=False)
    with pytest.raises(Unreachable, match=r"runs on the machine one\.example"):
        recovery.recover([stack()], list)


@pytest.mark.parametrize(
    ("engines", "runs", "expected"),
    [
        ({}, False, {"tcp://new-a", "tcp://b"}),
        ({"local": "unix:///own"}, False, {"unix:///own", "tcp://new-a", "tcp://b"}),
        ({"local": "unix:///own", "a": "tcp://a"}, True, {"unix:///own", "tcp://new-a"}),
        ({}, True, {"local"}),
    ],
)
def test_while_nothing_runs_all_hosts_of_the_spec_may_have_data(
    engines: dict[str, str], runs: bool, expected: set[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    """A killed `up` or `destroy` can leave a state whose only provider is that of the backup agent's engine."""
    spec = SimpleNamespace(hosts={"a": SimpleNamespace(docker="tcp://new-a"), "b": SimpleNamespace(docker="tcp://b")})
    monkeypatch.setattr(SpecStack, "spec", lambda *_: spec)
    monkeypatch.setattr(recovery, "docker_client", lambda address: address)
    state = StackState(engines=engines, running={"id": "node-1"} if runs else {})
    assert set(map(str, recovery.open_engines(stack(), state))) == expected


@pytest.mark.parametrize(("found", "is_refused"), [([], True), ([{"Id": "node"}], False)])
def test_the_name_of_a_host_is_not_given_to_another_machine(
    found: list[dict[str, str]], is_refused: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The same machine may have another address."""
    client = SimpleNamespace(api=SimpleNamespace(containers=lambda **_: found))
    monkeypatch.setattr(same_machines, "docker_client", lambda _: client)
    hosts = {"a": HostSpec(docker="ssh://a", address="10.0.0.1"), "b": HostSpec(docker="ssh://new", address="10.0.0.9")}
    with pytest.raises(CheckFailed, match="its containers are on the one at ssh://b") if is_refused else nullcontext():
        same_machines.require_same_machines("shop", "owner", {"a": "ssh://a", "b": "ssh://b"}, hosts)
