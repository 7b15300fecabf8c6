"""Projects in folders of a test. No Pulumi runs unless the test puts one on PATH."""

from pathlib import Path

from topologies.stack.program_project import ProgramProject
from topologies.stack.pulumi_cli.pulumi_stack import PulumiStack
from topologies.stack.pulumi_cli.workspace import Workspace
from topologies.stack.spec_project import BUILT_IN_FILES, SpecProject


def checkout(folder: Path, **specs: str) -> SpecProject:
    """A folder like a clone of this repository, with these specs in configs/."""
    (folder / "configs").mkdir(parents=True, exist_ok=True)
    for name, text in {**BUILT_IN_FILES, **{f"configs/{stack}.yaml": text for stack, text in specs.items()}}.items():
        (folder / name).write_text(text)
    return SpecProject(folder)


def program(folder: Path, pulumi_stack: str | None = "prod") -> ProgramProject:
    folder.mkdir(parents=True, exist_ok=True)
    (folder / "Pulumi.yaml").write_text("name: shop\n")
    return ProgramProject(folder, pulumi_stack)


def home(name: str = "shop") -> PulumiStack:
    """A Pulumi stack of this repository, in the backend that the environment names."""
    return PulumiStack(name, Workspace(Path(__file__).resolve().parents[2]))
