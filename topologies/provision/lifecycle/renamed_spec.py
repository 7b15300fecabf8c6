"""Notices a renamed spec file. A stack is named after its file, so `up` would create an empty stack beside the old one."""

from pathlib import Path

from topologies.errors import ToolkitError
from topologies.provision.lifecycle.confirmation import confirm
from topologies.remedies import Remedy
from topologies.stack.kept import read_record
from topologies.stack.pulumi_cli.failures import NoStack
from topologies.stack.spec_project import SpecStack
from topologies.stack.state_resources import own_resources


def confirm_second_stack(new: SpecStack, file: Path, yes: bool) -> None:
    """Before a new stack is created from `file`, name the stacks whose spec it may have been. Raises Declined."""
    if new.config.file.exists() or not file.is_file():
        return
    lines = [
        f"up: the spec of stack {old}, {old.spec_file()}, is gone. "
        + str(Remedy.UP(old, str(file), when="To go on with that stack and its data"))
        for old in new.project.stacks()
        if old.name != new.name and _has_lost_spec(old) and _may_have_data(old)
    ]
    if lines and not new.home.exists():
        confirm("\n".join([*lines, f"up: this creates a second, empty stack, {new}"]), "Create it?", yes)


def _has_lost_spec(stack: SpecStack) -> bool:
    """Any folder counts, because the spec may have been moved, or its folder renamed."""
    try:
        stack.spec_file().stat()
    except FileNotFoundError, NotADirectoryError:
        return True
    except OSError, ToolkitError:  # its own commands report a private folder, or a damaged configuration
        return False
    return False


def _may_have_data(stack: SpecStack) -> bool:
    try:
        return bool(own_resources(stack.home.export(), stack.name) or read_record(stack.home, stack.name))
    except NoStack:
        return False
    except ToolkitError:
        return True
