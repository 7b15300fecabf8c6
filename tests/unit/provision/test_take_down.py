"""`redis-topologies down` removes what carries the labels of the stack, whatever its names are."""

import io
import os
import sys
import tarfile
from contextlib import nullcontext
from functools import partial
from types import SimpleNamespace
from typing import Any

import pytest
from docker.errors import APIError

from tests.unit.observations import inventory_of, observed, server
from tests.unit.projects import program
from topologies.docker.containers import node_containers
from topologies.docker.engine.labelled_stacks import LabelledStack
from topologies.errors import Busy, CheckFailed, ExitCode, InvalidInput, NotOurs, ToolkitError, UsageError
from topologies.health.observing.observation import NodeState
from topologies.paths import PROJECT_FOLDER
from topologies.provision.lifecycle import bring_up, other_owners, program_deployment, recovery
from topologies.provision.lifecycle import take_down as module
from topologies.provision.lifecycle.confirmation import Declined
from topologies.provision.lifecycle.deployed_objects import CONTAINER_TYPE
from topologies.provision.lifecycle.program_deployment import ProgramDeployment
from topologies.provision.lifecycle.program_stacks import Created, created_in_state
from topologies.provision.lifecycle.recovery import VOLUME_TYPE
from topologies.provision.lifecycle.spec_deployment import SpecDeployment
from topologies.provision.lifecycle.take_down import NETWORK_TYPE, take_down
from topologies.provision.lifecycle.unknown_objects import Unknown, labels_of
from topologies.provision.preflight.same_machines import PROVIDER_TYPE
from topologies.remedies import Remedy
from topologies.stack import kept
from topologies.stack.lock import RESTORE
from topologies.stack.program_state import COMPONENT_TYPE
from topologies.stack.pulumi_cli.pulumi_stack import PulumiStack
from topologies.stack.spec_project import SpecProject, SpecStack


class Engine:
    """A Docker client with one container, one network and one volume of the stack; `done` has what was called."""

    def __init__(self, labels: dict[str, list[str]]) -> None:
        self.labels, self.done = labels, list[str]()
        self.given_up: dict[str, list[str]] = {}
        """What had been done when the migration into a stack was given up."""
        self.forgotten: list[str] = []
        self.namesakes: list[LabelledStack] = []
        self.by_name: list[dict[str, Any]] = []
        self.api, self.address = self, "ssh://host"
        container = SimpleNamespace(
            status="running",
            labels={},
            stop=lambda: self.done.append("stop"),
            remove=lambda **_: self.done.append("remove container"),
        )
        self.get = lambda _: container

    def _found(self, filters: dict[str, list[str]], entry: dict[str, Any]) -> list[dict[str, Any]]:
        assert filters == self.labels
        return [entry]

    def volumes(self, filters: dict[str, list[str]]) -> dict[str, Any]:
        if "name" in filters:
            return {"Volumes": self.by_name}
        if "remove volume" in self.done or "redis-topologies.stack=far" in filters["label"]:
            return {"Volumes": []}
        return {"Volumes": self._found(filters, {"Name": "data"})}

    def networks(self, filters: dict[str, list[str]]) -> list[dict[str, Any]]:
        return self._found(filters, {"Id": "n", "Name": "net"})

    def remove_network(self, _: str) -> None:
        self.done.append("remove network")

    def inspect_volume(self, _: str) -> dict:
        return {"Labels": None}

    def remove_volume(self, _: str) -> None:
        self.done.append("remove volume")


EMPTY = SimpleNamespace(api=SimpleNamespace(volumes=lambda **_: {"Volumes": []}))
"""A Docker client of an engine without volumes."""


class Containers:
    """`client.containers` and `client.api.containers(…)` are one attribute here."""

    def __init__(self, engine: Engine) -> None:
        self.get = engine.get
        self._engine = engine

    def __call__(self, all: bool, filters: dict[str, list[str]]) -> list[dict[str, Any]]:
        assert all
        if "network" in filters:  # no monitoring container has joined it
            return []
        return self._engine._found(filters, {"Id": "c", "Names": ["/any-name"], "Labels": {}, "State": "running"})


def cluster(name: str = "cluster") -> SpecStack:
    return SpecProject(PROJECT_FOLDER).stack(name)


def deployment(name="cluster"):
    return SpecDeployment(cluster(name))


def of_program(folder, name=None):
    return ProgramDeployment(program(folder), name)


@pytest.fixture
def engine(monkeypatch: pytest.MonkeyPatch, tmp_path: Any) -> Engine:
    monkeypatch.setenv("PULUMI_BACKEND_URL", f"file://{tmp_path}")
    made = Engine(labels_of(cluster()))
    made.containers = Containers(made)  # type: ignore[attr-defined]
    monkeypatch.setattr(recovery, "docker_client", lambda host: made if host == "local" else None)
    monkeypatch.setattr(PulumiStack, "exists", lambda _: False)
    monkeypatch.setattr(PulumiStack, "export", lambda _: {})
    monkeypatch.setattr(module, "describe", lambda stack: f"stack {stack}: 5 keys")
    monkeypatch.setattr(other_owners, "labelled_stacks", lambda *_: made.namesakes)
    monkeypatch.setattr(module, "require_complete_source", lambda _: None)
    monkeypatch.setattr(module, "find_forwarders", lambda *_: [])
    monkeypatch.setattr(module, "require_current_state", lambda _: None)
    monkeypatch.setattr(module, "remove_helpers", lambda *_: None)
    monkeypatch.setattr(PulumiStack, "unlock", lambda _: {})
    monkeypatch.setattr(SpecStack, "take_over_settings", lambda _: [])
    monkeypatch.setattr(module, "finish_interrupted", lambda _: True)
    monkeypatch.setattr(module, "import_unknown", lambda *_: Unknown({}))
    monkeypatch.setattr(kept, "keep", lambda _: None)
    monkeypatch.setattr(kept, "read_records", lambda _: [])
    monkeypatch.setattr(kept, "forget", lambda _, stack: made.forgotten.append(stack))
    monkeypatch.setattr(module, "give_up", lambda stack: made.given_up.update({stack: list(made.done)}))
    return made


def test_a_stack_that_was_removed_from_the_backend_alone_leaves_nothing_running(engine: Engine) -> None:
    assert take_down(deployment(), "keep") == ExitCode.OK
    assert engine.done == ["stop", "remove container", "remove network"]


def test_volumes_go_only_when_the_data_is_given_up(engine: Engine) -> None:
    assert take_down(deployment(), "delete") == ExitCode.OK
    assert engine.done[-1] == "remove volume"
    assert engine.given_up == {"cluster": engine.done}


def test_nothing_is_touched_before_the_user_has_agreed(engine: Engine, monkeypatch: pytest.MonkeyPatch, capsys: Any) -> None:
    monkeypatch.setattr(sys, "stdin", SimpleNamespace(isatty=lambda: True, readline=lambda: "\n"))
    monkeypatch.setattr(sys.stderr, "isatty", lambda: True)
    with pytest.raises(Declined):
        take_down(deployment(), "delete")
    assert "this deletes the data of stack cluster: 5 keys" in capsys.readouterr().err
    assert take_down(deployment(), "delete", dry_run=True) == take_down(deployment(), "delete", ["--preview-only"]) == ExitCode.OK
    assert engine.done == []
    assert take_down(deployment(), "delete", ["--yes"]) == ExitCode.OK
    assert engine.done[-1] == "remove volume"


def test_the_stack_of_another_state_is_not_reported_as_taken_down(engine: Engine) -> None:
    engine.namesakes = [LabelledStack("cluster", "ffffffffffff", 6, ("data",))]
    with pytest.raises(NotOurs, match="belongs to another Pulumi state"):
        take_down(deployment(), "delete")
    assert engine.done == []


def test_volumes_of_nodes_that_lack_the_labels_are_named_and_not_deleted(engine: Engine, capsys) -> None:
    unlabelled = ["redis-cluster-node-1-2-data", "redis-cluster-sentinel-1-data"]
    engine.by_name = [
        *({"Name": name, "Labels": None} for name in (*unlabelled, "redis-cluster-node-1-node-1-data", "redis-cluster-backup")),
        {"Name": "redis-cluster-node-2-1-data", "Labels": {"redis-topologies.owner": "another"}},
    ]
    assert take_down(deployment(), "keep") == ExitCode.OK
    assert f"kept the volumes data, {', '.join(unlabelled)};" in capsys.readouterr().out
    for _ in range(2):
        with pytest.raises(CheckFailed) as left:
            take_down(deployment(), "delete")
        assert left.value.advice == (Remedy.DELETE_VOLUMES("ssh://host", *unlabelled),)
    assert engine.done.count("remove volume") == 1
    assert "no data volume" not in capsys.readouterr().out


def test_a_forwarder_that_mounts_the_configuration_must_go_first(engine: Engine, monkeypatch: pytest.MonkeyPatch) -> None:
    forwarders = [{"Name": "/of-0.7", "Mounts": []}, {"Name": "/shop-redis-1", "Mounts": [{"Destination": "/config"}]}]
    monkeypatch.setattr(module, "find_forwarders", lambda *_: forwarders)
    with pytest.raises(UsageError) as refusal:
        take_down(deployment(), "keep")
    assert [advice.command() for advice in refusal.value.advice] == ["docker rm --force shop-redis-1"]
    assert engine.done == []


def test_a_stack_with_the_only_complete_copy_is_not_taken_down(engine: Engine, monkeypatch: pytest.MonkeyPatch) -> None:
    def refuse(_: str) -> None:
        raise UsageError("a return was interrupted")

    monkeypatch.setattr(module, "require_complete_source", refuse)
    with pytest.raises(UsageError, match="a return was interrupted"):
        take_down(deployment(), "delete")
    assert engine.done == []


def test_a_program_that_gives_its_stacks_up_ends_migrations_into_them(
    engine: Engine, monkeypatch: pytest.MonkeyPatch, tmp_path: Any
) -> None:
    engine.labels = labels_of(program(tmp_path).with_owner("shop-ci-cache", "abc"))
    monkeypatch.setattr(PulumiStack, "export", lambda _: {})
    record = kept.Kept(stack="shop-ci-cache", owner="abc", engines=("local",))  # it is down already
    monkeypatch.setattr(kept, "read_records", lambda _: [record])
    monkeypatch.setattr(PulumiStack, "run_in_terminal", lambda *_: ExitCode.OK)
    monkeypatch.setattr(program_deployment, "docker_client", lambda _: engine)
    assert take_down(of_program(tmp_path), "delete") == ExitCode.OK
    assert engine.given_up == {"shop-ci-cache": ["remove volume"]}
    assert engine.forgotten == ["shop-ci-cache"]

    engine.by_name = [{"Name": "redis-shop-ci-cache-node-1-data", "Labels": {}}]
    with pytest.raises(CheckFailed, match="volume rm redis-shop-ci-cache-node-1-data"):
        take_down(of_program(tmp_path), "delete")


def test_a_preview_deletes_no_kept_data_and_removes_no_container(engine: Engine, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(module, "import_unknown", lambda *_: pytest.fail("a preview has changed the state"))
    monkeypatch.setattr(PulumiStack, "exists", lambda _: True)
    commands = []
    monkeypatch.setattr(PulumiStack, "run_in_terminal", lambda _home, arguments, *_: commands.append(arguments) or ExitCode.OK)
    assert take_down(deployment(), "delete", ["--preview-only", "--yes"]) == ExitCode.OK
    assert commands == [["destroy", "--preview-only"]], "Pulumi refuses --yes beside it"
    assert (engine.done, engine.forgotten) == ([], [])


def fail_to_destroy(engine: Engine, monkeypatch: pytest.MonkeyPatch, refusal: str, *left: str) -> None:
    """Pulumi fails, and leaves the network and resources of the types `left`. Docker gives `refusal` for the network."""

    def refuse(_: str) -> None:
        raise APIError("403", explanation=refusal)

    resources = [{"type": NETWORK_TYPE, "id": "n"}, {"type": COMPONENT_TYPE}, *({"type": kind, "id": "x"} for kind in left)]
    monkeypatch.setattr(engine, "remove_network", refuse)
    monkeypatch.setattr(engine, "inspect_network", lambda _: {"Name": "net"}, raising=False)
    monkeypatch.setattr(engine, "containers", lambda **_: [])
    monkeypatch.setattr(PulumiStack, "exists", lambda _: True)
    monkeypatch.setattr(PulumiStack, "run_in_terminal", lambda *_: ExitCode.BROKEN)
    monkeypatch.setattr(PulumiStack, "export", lambda _: {"deployment": {"resources": resources}})


def test_a_network_that_docker_has_miscounted_does_not_keep_a_stack_from_going_down(
    engine: Engine, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    fail_to_destroy(engine, monkeypatch, "network net id n has active endpoints", PROVIDER_TYPE)
    assert take_down(deployment(), "delete") == ExitCode.OK
    assert engine.done == ["remove volume"]
    assert "a restart of the Docker engine frees it" in capsys.readouterr().out


@pytest.mark.parametrize(("refusal", "left"), [("has active endpoints", [CONTAINER_TYPE]), ("disk is full", [])])
def test_any_other_failure_of_pulumi_leaves_the_data_alone(
    refusal: str, left: list[str], engine: Engine, monkeypatch: pytest.MonkeyPatch
) -> None:
    fail_to_destroy(engine, monkeypatch, refusal, *left)
    with pytest.raises(ToolkitError, match="without giving a reason"):
        take_down(deployment(), "delete")
    assert engine.done == []


def test_a_name_without_a_spec_is_a_mistake(engine: Engine) -> None:
    with pytest.raises(InvalidInput, match="there is no stack clutser"):
        take_down(deployment("clutser"), "delete")
    assert engine.done == []


def test_nobody_starts_or_removes_nodes_while_a_restore_exchanges_their_files(engine: Engine) -> None:
    """`redis-topologies up` starts what is stopped: servers would load half of the files, and write to the others."""
    with cluster().locks.hold(RESTORE):
        for change in (bring_up.bring_up, partial(take_down, data="delete")):
            with pytest.raises(Busy, match="another restore of stack cluster is running"):
                change(deployment())
    assert engine.done == []


def test_hosts_that_want_a_certificate_are_asked_with_it_also_after_the_nodes_are_gone(
    engine: Engine, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Such hosts must also accept a `down --data delete` that follows a plain `down`."""
    used: list[str | None] = []

    def connect(_: str) -> Engine:
        used.append(os.environ.get("DOCKER_CERT_PATH"))
        return engine

    monkeypatch.delenv("DOCKER_HOST", raising=False)
    monkeypatch.setenv("DOCKER_CERT_PATH", "/certificates")
    monkeypatch.setattr(recovery, "docker_client", connect)
    monkeypatch.setattr(PulumiStack, "exists", lambda _: True)
    monkeypatch.setattr(PulumiStack, "run_in_terminal", lambda *_: ExitCode.OK)
    assert take_down(deployment(), "delete") == ExitCode.OK
    assert used == ["/certificates"]


@pytest.mark.parametrize("accepts_loss", [False, True])
def test_data_that_no_volume_has_is_not_promised_to_be_kept(
    accepts_loss: bool, engine: Engine, monkeypatch: pytest.MonkeyPatch
) -> None:
    """With persistence.policy none the volumes are empty, so `down` must not claim that the data is kept."""
    inventory = inventory_of("standalone", change={"accept_loss": accepts_loss})
    seen = observed(inventory, {"node-1": NodeState("node-1", info=server(keys=5), forgets_at_stop=True)})

    def destroy(*_: object) -> int:
        engine.done.append("destroy")
        return ExitCode.OK

    monkeypatch.setattr(PulumiStack, "exists", lambda _: True)
    monkeypatch.setattr(SpecStack, "access", lambda _: SimpleNamespace(inventory=inventory))
    monkeypatch.setattr(PulumiStack, "run_in_terminal", destroy)
    monkeypatch.setattr(module, "Fleet", nullcontext)
    monkeypatch.setattr(module, "observe_fleet", lambda *_: seen)
    monkeypatch.setattr(module, "temporary_primaries", lambda _: ())
    if accepts_loss:
        assert take_down(deployment(), "keep") == ExitCode.OK
    else:
        with pytest.raises(UsageError, match=r"5 keys to disk .* Nothing was changed.* --data delete`"):
            take_down(deployment(), "keep")
        assert engine.done == []
        assert take_down(deployment(), "delete") == ExitCode.OK
    assert engine.done[0] == "destroy"


def test_a_server_that_hangs_may_have_data_that_no_volume_has(engine: Engine, monkeypatch: pytest.MonkeyPatch) -> None:
    inventory = inventory_of("standalone")
    monkeypatch.setattr(PulumiStack, "exists", lambda _: True)
    monkeypatch.setattr(SpecStack, "access", lambda _: SimpleNamespace(inventory=inventory))
    monkeypatch.setattr(PulumiStack, "run_in_terminal", lambda *_: pytest.fail("the stack was destroyed"))
    monkeypatch.setattr(module, "Fleet", nullcontext)
    monkeypatch.setattr(module, "observe_fleet", lambda *_: observed(inventory, {}))
    monkeypatch.setattr(module, "temporary_primaries", lambda _: ())
    monkeypatch.setattr(module, "may_hide_changes", lambda *_: True)
    with pytest.raises(UsageError, match="node-1 runs but does not answer"):
        take_down(deployment(), "keep")
    assert engine.done == []


def test_a_temporary_replica_that_is_primary_is_not_removed_with_its_data(
    engine: Engine, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A temporary replica has no lasting volume. Here an interrupted update left one, and the shard's other nodes stopped."""
    inventory = inventory_of("replication", replicas=1)
    files = {"redis-shop-node-3": "port 6379\n", "redis-shop-node-4": "replicaof 10.0.0.1 6379\n"}

    def made(name: str) -> Any:
        packed = io.BytesIO()
        with tarfile.open(fileobj=packed, mode="w") as archive:
            member = tarfile.TarInfo("server.conf")
            member.size = len(files[name])
            archive.addfile(member, io.BytesIO(files[name].encode()))
        return SimpleNamespace(name=name, get_archive=lambda _: ([packed.getvalue()], None))

    monkeypatch.setattr(PulumiStack, "exists", lambda _: True)
    monkeypatch.setattr(SpecStack, "access", lambda _: SimpleNamespace(inventory=inventory))
    monkeypatch.setattr(PulumiStack, "run_in_terminal", lambda *_: pytest.fail("the stack was destroyed"))
    monkeypatch.setattr(node_containers.Containers, "labelled", lambda *_: map(made, files))
    with pytest.raises(UsageError, match=r"has left redis-shop-node-3 as primary, .* run `redis-topologies up"):
        take_down(deployment(), "keep")
    assert engine.done == []


def test_stacks_of_a_failed_update_are_found_with_their_hosts() -> None:
    labels = [{"label": "redis-topologies.stack", "value": "shop-ci-cache"}, {"label": "redis-topologies.owner", "value": "abc"}]
    urn = f"urn:pulumi:ci::shop::{COMPONENT_TYPE}$"
    provider = f"{urn}{PROVIDER_TYPE}::cache-host-a::some-id"
    resources = [
        {"type": VOLUME_TYPE, "urn": f"{urn}{VOLUME_TYPE}::cache-config", "inputs": {"labels": labels}, "provider": provider},
        {"type": VOLUME_TYPE, "urn": f"urn:pulumi:ci::shop::{VOLUME_TYPE}::pictures", "inputs": {"name": "pictures"}},
        {"type": PROVIDER_TYPE, "urn": f"{urn}{PROVIDER_TYPE}::cache-host-a", "inputs": {"host": "ssh://a"}},
        {"type": PROVIDER_TYPE, "urn": f"urn:pulumi:ci::shop::{PROVIDER_TYPE}::default", "inputs": {"version": "5.2.0"}},
    ]
    assert created_in_state({"deployment": {"resources": resources}}) == Created({"shop-ci-cache": "abc"}, ["ssh://a"])
    assert created_in_state({"version": 3}) == Created({}, [])


def test_data_on_this_environments_engine_goes_when_another_stack_of_the_program_has_hosts(
    engine: Engine, monkeypatch: pytest.MonkeyPatch, tmp_path: Any
) -> None:
    """Otherwise the data would silently remain, and the next `up` would reuse it."""
    monkeypatch.setattr(program_deployment, "docker_client", lambda host: engine if host == "local" else EMPTY)
    urn = f"urn:pulumi:ci::shop::{COMPONENT_TYPE}$"
    local, remote = f"urn:pulumi:ci::shop::{PROVIDER_TYPE}::default::id", f"{urn}{PROVIDER_TYPE}::far-host-a::id"
    resources = [
        {"type": PROVIDER_TYPE, "urn": remote.removesuffix("::id"), "inputs": {"host": "ssh://a"}},
        *(
            {
                "type": VOLUME_TYPE,
                "urn": f"{urn}{VOLUME_TYPE}::{stack}",
                "provider": provider,
                "inputs": {"labels": [{"label": f"redis-topologies.{key}", "value": value} for key, value in labels.items()]},
            }
            for stack, provider, labels in (
                ("near", local, {"stack": "cluster", "owner": "me"}),
                ("far", remote, {"stack": "far", "owner": "me"}),
            )
        ),
    ]
    engine.labels = labels_of(program(tmp_path).with_owner("cluster", "me"))
    monkeypatch.setattr(PulumiStack, "export", lambda _: {"deployment": {"resources": resources}})
    monkeypatch.setattr(PulumiStack, "run_in_terminal", lambda *_: ExitCode.OK)
    assert take_down(of_program(tmp_path), "delete") == ExitCode.OK
    assert engine.done == ["remove volume"]
    with pytest.raises(UsageError, match="leave --stack far out"):
        take_down(of_program(tmp_path, "far"), "delete")
