"""When `up` says that a new spec may be the renamed one of another stack."""

import pytest

from tests.unit.states import state_of
from topologies.provision.lifecycle.renamed_spec import confirm_second_stack
from topologies.stack.pulumi_cli.pulumi_stack import PulumiStack
from topologies.stack.spec_project import SpecProject, built_in_folder

MOVES = {"the same folder": "old/store.yaml", "a renamed folder": "new/store.yaml", "another tree": "a/b/store.yaml"}


@pytest.fixture
def warning(tmp_path, monkeypatch, capsys):
    """Stack `shop` runs from old/shop.yaml. Returns what `up` says about a new file, in that file's folder."""
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))
    monkeypatch.setattr(PulumiStack, "export", lambda _home: state_of())
    monkeypatch.setattr(PulumiStack, "exists", lambda home: home.name == "shop")
    project = SpecProject(built_in_folder())
    (tmp_path / "old").mkdir()
    project.stack("shop").config.create(tmp_path / "old/shop.yaml")

    def warning(path: str) -> str:
        file = tmp_path / path
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text("topology: standalone\n")
        monkeypatch.chdir(file.parent)
        confirm_second_stack(project.stack("store"), file, yes=True)
        return capsys.readouterr().err

    return warning


@pytest.mark.parametrize("path", MOVES.values(), ids=MOVES)
def test_a_stack_whose_spec_is_gone_is_advised_wherever_that_spec_was(warning, tmp_path, path):
    assert f"up {tmp_path / path} --stack shop" in warning(path)


@pytest.mark.parametrize("path", MOVES.values(), ids=MOVES)
def test_a_stack_that_has_its_spec_is_not_mentioned(warning, tmp_path, path):
    (tmp_path / "old/shop.yaml").write_text("topology: standalone\n")
    assert warning(path) == ""
