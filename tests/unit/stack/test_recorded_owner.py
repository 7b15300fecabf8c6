"""A stack keeps its owner id, however the URL of its remote backend is spelled."""

import hashlib
import json
from dataclasses import dataclass, field
from typing import Any

import pulumi as sdk
import pytest

from tests.unit.projects import home
from topologies.errors import ToolkitError, Unreachable
from topologies.provision.resources.owner import lasting_owner
from topologies.stack import kept
from topologies.stack.pulumi_cli.stack_tags import tag_name
from topologies.stack.pulumi_cli.workspace import Workspace
from topologies.stack.recorded_owner import owner_of

FIRST, SECOND = "s3://states?region=eu-west-1&profile=me", "s3://states/?profile=colleague&region=eu-west-1"
DERIVED = hashlib.sha256(f"{FIRST}\nshop".encode()).hexdigest()[:12]
"""What every release derives from the first spelling."""


@dataclass
class Backend:
    tags: dict[str, str] = field(default_factory=dict)
    resources: list[dict[str, Any]] = field(default_factory=list)
    tag_error: ToolkitError | None = None
    warnings: list[str] = field(default_factory=list)

    def run(self, arguments, _stack, **_options) -> str:
        match arguments:
            case ["stack", "export", *_]:
                return json.dumps({"deployment": {"resources": self.resources}})
            case _ if self.tag_error:
                raise self.tag_error
            case ["stack", "tag", "set", name, value, "--stack", "acme/redis-topologies/shop"]:
                self.tags[name] = value
                return ""
            case ["stack", "tag", "ls", *_]:
                return json.dumps(self.tags)
        raise AssertionError(arguments)

    def deploy(self, stack: str, owner: str, kind: str = "container:Container") -> None:
        labels = [{"label": "redis-topologies.stack", "value": stack}, {"label": "redis-topologies.owner", "value": owner}]
        self.resources.append({"type": f"docker:index/{kind}", "inputs": {"labels": labels}})


@pytest.fixture
def backend(monkeypatch: pytest.MonkeyPatch) -> Backend:
    made = Backend()
    monkeypatch.setattr(Workspace, "run", made.run)
    for name, value in {"organization": "acme", "project": "redis-topologies", "stack": "shop", "root_directory": "."}.items():
        monkeypatch.setattr(sdk, f"get_{name}", lambda value=value: value)
    monkeypatch.setattr(sdk.runtime, "is_dry_run", lambda: False)
    monkeypatch.setattr(sdk.log, "warn", made.warnings.append)
    monkeypatch.setenv("PULUMI_BACKEND_URL", FIRST)
    return made


def of_program(adopted: str | None = None) -> str:
    with lasting_owner("shop", "shop", adopted) as owner:
        return owner


def test_the_id_of_the_first_update_outlives_a_destroy_and_another_spelling(
    backend: Backend, monkeypatch: pytest.MonkeyPatch
) -> None:
    assert of_program() == DERIVED
    monkeypatch.setenv("PULUMI_BACKEND_URL", SECOND)
    assert of_program() == owner_of("shop", home()) == DERIVED
    assert all(len(name) <= 40 for name in backend.tags)


def test_a_stack_of_an_earlier_release_keeps_the_id_of_its_containers(backend: Backend, monkeypatch: pytest.MonkeyPatch) -> None:
    backend.deploy("shop", "adopted-from", "volume:Volume")
    backend.deploy("blog", "another-stack")
    backend.deploy("shop", DERIVED)
    monkeypatch.setenv("PULUMI_BACKEND_URL", SECOND)
    assert owner_of("shop", home()) == of_program() == DERIVED
    assert list(backend.tags.values()) == [DERIVED]


def test_a_stack_of_an_earlier_release_keeps_its_id_after_a_down(backend: Backend, monkeypatch: pytest.MonkeyPatch) -> None:
    backend.tags[tag_name(kept._key("shop"))] = kept._packed(kept.Kept(stack="shop", owner=DERIVED, engines=("local",)))
    monkeypatch.setenv("PULUMI_BACKEND_URL", SECOND)
    assert owner_of("shop", home()) == of_program() == DERIVED


def test_an_id_that_was_refused_or_only_previewed_is_not_recorded(backend: Backend, monkeypatch: pytest.MonkeyPatch) -> None:
    with pytest.raises(Unreachable), lasting_owner("shop", "shop"):
        raise Unreachable("the volumes have another owner")
    monkeypatch.setattr(sdk.runtime, "is_dry_run", lambda: True)
    assert of_program() == DERIVED
    assert backend.tags == {}


def test_an_adopted_id_replaces_the_recorded_one(backend: Backend) -> None:
    of_program()
    assert of_program("0123456789ab") == of_program() == "0123456789ab"
    assert list(backend.tags.values()) == ["0123456789ab"]


def test_a_backend_without_tags_still_has_the_state(backend: Backend, monkeypatch: pytest.MonkeyPatch) -> None:
    backend.tag_error = ToolkitError("error: the current backend (s3://states) does not support stack tags")
    backend.deploy("shop", DERIVED)
    monkeypatch.setenv("PULUMI_BACKEND_URL", SECOND)
    assert of_program() == DERIVED
    assert "do not change the backend's URL" in backend.warnings[0]


def test_the_backups_of_a_stack_whose_backend_is_lost_are_found_by_the_derived_id(backend: Backend) -> None:
    backend.tag_error = Unreachable("the Pulumi backend does not answer")
    assert owner_of("shop", home()) == DERIVED


def test_a_local_backend_is_not_asked(backend: Backend, monkeypatch: pytest.MonkeyPatch, tmp_path) -> None:
    backend.tag_error = ToolkitError("Pulumi was called")
    monkeypatch.setenv("PULUMI_BACKEND_URL", f"file://{tmp_path}")
    assert of_program() == owner_of("shop", home())
    assert backend.warnings == []
