"""The owner id of a stack: different for every backend and stack, and the same for ever."""

import hashlib
from pathlib import Path

import pytest

from topologies.errors import Unreachable
from topologies.paths import PROJECT_FOLDER
from topologies.stack import ownership
from topologies.stack.ownership import owner_id
from topologies.stack.pulumi_cli.backend import backend_url

RELEASE_0_1 = {"machine": "0123456789abcdef", "stack": "cluster"}


@pytest.fixture
def backend(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """The folder of a local backend, on a machine whose id is a file beside it."""
    (tmp_path / "machine-id").write_text(f"{RELEASE_0_1['machine']}\n")
    monkeypatch.setattr(ownership, "MACHINE_ID_FILES", (tmp_path / "machine-id",))
    (tmp_path / "state").mkdir()
    return tmp_path / "state"


def test_an_owner_id_is_twelve_hexadecimal_digits_and_stays_the_same(backend: Path) -> None:
    first = owner_id("cluster", f"file://{backend}")
    assert first == owner_id("cluster", f"file://{backend}")
    assert len(first) == 12
    assert set(first) <= set("0123456789abcdef")
    assert first != owner_id("cluster-b", f"file://{backend}")


def test_the_same_folder_on_another_machine_is_another_backend(backend: Path, tmp_path: Path) -> None:
    first = owner_id("cluster", f"file://{backend}")
    backend.rename(tmp_path / "elsewhere")
    backend.mkdir()
    (tmp_path / "machine-id").write_text("another\n")
    assert owner_id("cluster", f"file://{backend}") != first


def test_a_local_backend_keeps_its_ids_on_another_machine_and_in_another_folder(backend: Path, tmp_path: Path) -> None:
    first = owner_id("cluster", f"file://{backend}")
    (tmp_path / "machine-id").write_text("another\n")
    assert owner_id("cluster", f"file://{backend}") == first
    backend.rename(tmp_path / "moved")
    assert owner_id("cluster", f"file://{tmp_path}/moved?metadata=skip") == first


def test_stacks_of_release_0_1_keep_their_labels_also_when_the_machine_id_changes(backend: Path, tmp_path: Path) -> None:
    label = hashlib.sha256(f"file://{backend}\n{RELEASE_0_1['machine']}\ncluster".encode()).hexdigest()[:12]
    assert owner_id("cluster", f"file://{backend}") == label
    (tmp_path / "machine-id").write_text("another\n")
    assert owner_id("cluster", f"file://{backend}") == label


def test_a_shared_backend_is_known_by_its_url() -> None:
    assert owner_id("cluster", "s3://states") == owner_id("cluster", "s3://states/")
    assert owner_id("cluster", "s3://states") == hashlib.sha256(b"s3://states\ncluster").hexdigest()[:12]


def test_a_backend_without_its_folder_is_an_error(tmp_path: Path) -> None:
    with pytest.raises(Unreachable, match="does not exist"):
        owner_id("cluster", f"file://{tmp_path}/nowhere")


def test_the_backend_is_never_one_that_somebody_logged_in_to(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    monkeypatch.setenv("PULUMI_HOME", str(tmp_path))
    (tmp_path / "credentials.json").write_text('{"current": "https://api.pulumi.com"}')
    monkeypatch.delenv("PULUMI_BACKEND_URL", raising=False)
    assert backend_url(PROJECT_FOLDER).startswith("file://")
    monkeypatch.setenv("PULUMI_BACKEND_URL", "s3://states")
    assert backend_url(PROJECT_FOLDER) == "s3://states"
