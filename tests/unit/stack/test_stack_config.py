"""Stack files are made from committed templates; a name that nothing stands behind is refused."""

from pathlib import Path

import pytest
import yaml

from topologies.errors import InvalidInput, UsageError
from topologies.paths import PROJECT_FOLDER
from topologies.stack.spec_project import SpecProject
from topologies.stack.stack_config import StackConfig

TEMPLATE = "config:\n  redis-topologies:spec: configs/special.yaml\n"


@pytest.fixture
def root(tmp_path: Path) -> Path:
    (tmp_path / "configs" / "stacks").mkdir(parents=True)
    (tmp_path / "configs" / "stacks" / "Pulumi.cluster.yaml").write_text(TEMPLATE)
    (tmp_path / "configs" / "mine.yaml").write_text("topology: standalone\n")
    return tmp_path


def test_a_stack_file_is_a_copy_of_its_template(root: Path) -> None:
    assert StackConfig("cluster", root).create()
    assert (root / ".stacks" / "Pulumi.cluster.yaml").read_text() == TEMPLATE
    (root / "configs" / "special.yaml").write_text("topology: sentinel\n")
    assert SpecProject(root).stack("cluster").spec().topology == "sentinel"


def test_an_own_spec_needs_no_template(root: Path) -> None:
    assert StackConfig("mine", root).create()
    assert StackConfig("mine", root).settings() == {}
    assert SpecProject(root).stack("mine").spec({"owner": "0123456789ab", "restart": "never"}).restart_policy == "never"


def test_a_stack_file_that_exists_is_left_alone(root: Path) -> None:
    StackConfig("cluster", root).create()
    target = root / ".stacks" / "Pulumi.cluster.yaml"
    target.write_text("encryptionsalt: v1:abc\n")
    assert not StackConfig("cluster", root).create()
    assert target.read_text() == "encryptionsalt: v1:abc\n"


def test_nothing_but_the_stack_file_is_left_in_the_folder(root: Path) -> None:
    StackConfig("cluster", root).create()
    assert [path.name for path in (root / ".stacks").iterdir()] == ["Pulumi.cluster.yaml"]


def test_a_salt_of_an_earlier_state_is_forgotten(root: Path) -> None:
    StackConfig("cluster", root).create()
    target = root / ".stacks" / "Pulumi.cluster.yaml"
    target.write_text(f"encryptionsalt: v1:abc\n{TEMPLATE}")
    assert StackConfig("cluster", root).remove_salt()
    assert target.read_text() == TEMPLATE
    assert not StackConfig("cluster", root).remove_salt()


def test_a_file_of_nothing_but_a_salt_becomes_an_empty_configuration(root: Path) -> None:
    StackConfig("mine", root).create()
    (root / ".stacks" / "Pulumi.mine.yaml").write_text("encryptionsalt: v1:abc\n")
    assert StackConfig("mine", root).remove_salt()
    assert StackConfig("mine", root).settings() == {}


def test_a_salt_that_encrypted_values_need_is_kept(root: Path) -> None:
    StackConfig("mine", root).create()
    text = "encryptionsalt: v1:abc\nconfig:\n  redis-topologies:token:\n    secure: v1:xyz\n"
    (root / ".stacks" / "Pulumi.mine.yaml").write_text(text)
    assert not StackConfig("mine", root).remove_salt()
    assert (root / ".stacks" / "Pulumi.mine.yaml").read_text() == text


def test_an_unknown_stack_is_refused_with_the_names_that_exist(root: Path) -> None:
    with pytest.raises(InvalidInput, match=r"no stack clutser; use one of: mine"):
        SpecProject(root).stack("clutser").require_declared()
    assert not (root / ".stacks").exists()


def test_without_any_spec_the_error_says_so(tmp_path: Path) -> None:
    with pytest.raises(InvalidInput, match="redis-topologies init cluster"):
        SpecProject(tmp_path).stack("cluster").require_declared()


@pytest.mark.parametrize("name", ["", "Cluster", "a b", "../x", "-a", "a" * 41, "a;b", "a\n"])
def test_a_name_that_docker_cannot_carry_is_refused(root: Path, name: str) -> None:
    with pytest.raises(UsageError, match="is no stack name"):
        SpecProject(root).stack(name)


def test_only_our_own_plain_settings_are_read(root: Path) -> None:
    StackConfig("mine", root).create()
    (root / ".stacks" / "Pulumi.mine.yaml").write_text(
        "encryptionsalt: v1:abc\nconfig:\n  docker:host: tcp://other\n  redis-topologies:shards: '5'\n"
        "  redis-topologies:persistence.aof.fsync: no\n  redis-topologies:token:\n    secure: v1:xyz\n"
    )
    assert StackConfig("mine", root).settings() == {"shards": "5", "persistence.aof.fsync": "no"}


@pytest.mark.parametrize("text", ["", "{}", "config:\n", "config: {}\n"])
def test_an_empty_configuration_has_no_settings(root: Path, text: str) -> None:
    StackConfig("mine", root).create()
    (root / ".stacks" / "Pulumi.mine.yaml").write_text(text)
    assert StackConfig("mine", root).settings() == {}


@pytest.mark.parametrize("text", ["- a\n", "config: 3\n", "config: {\n", "\x00"])
def test_a_broken_stack_file_is_named_in_the_error(root: Path, text: str) -> None:
    StackConfig("mine", root).create()
    (root / ".stacks" / "Pulumi.mine.yaml").write_text(text)
    with pytest.raises(InvalidInput, match=r"\.stacks/Pulumi\.mine\.yaml"):
        StackConfig("mine", root).settings()


def test_every_committed_template_names_a_spec_that_exists() -> None:
    templates = sorted((PROJECT_FOLDER / "configs" / "stacks").glob("Pulumi.*.yaml"))
    assert [path.name.split(".")[1] for path in templates] == ["cluster", "replication", "sentinel", "standalone"]
    for path in templates:
        config = yaml.safe_load(path.read_text())["config"]
        assert (PROJECT_FOLDER / config["redis-topologies:spec"]).is_file()
