"""The Pulumi projects that we generate or ship, and specs that have moved."""

import pytest

from topologies.errors import InvalidInput
from topologies.paths import PROJECT_FOLDER
from topologies.stack.pulumi_cli.backend import project_settings
from topologies.stack.spec_project import SpecProject, built_in_folder

SHIPPED = [
    file.parent for folder in ("", "bench/*/", "examples/pulumi/*/") for file in PROJECT_FOLDER.glob(f"{folder}Pulumi.yaml")
]


@pytest.mark.parametrize("folder", SHIPPED, ids=lambda folder: str(folder.relative_to(PROJECT_FOLDER)))
def test_a_shipped_project_names_its_toolchain(folder):
    assert project_settings(folder)["runtime"]["options"]["toolchain"] == "pip"


def test_the_generated_project_of_an_earlier_release_gets_a_toolchain():
    built_in_folder().mkdir(parents=True)
    (built_in_folder() / "Pulumi.yaml").write_text("name: redis-topologies\nruntime: python\n")
    assert project_settings(SpecProject(built_in_folder()).workspace.folder)["runtime"]["options"] == {"toolchain": "pip"}


def test_a_spec_that_has_moved_can_be_named_again(tmp_path):
    stack = SpecProject(built_in_folder()).stack("shop")
    stack.config.create(tmp_path / "former" / "shop.yaml")
    with pytest.raises(InvalidInput, match="redis-topologies up FILE --stack shop"):
        stack.spec()
