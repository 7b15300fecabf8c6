"""Notices when a command may act on another stack than the user means.

All spec files of a user share one Pulumi state, and many projects call their spec redis.yaml. So the stack that a command finds
may belong to another project than the one in whose folder it runs.
"""

import os
import re
from collections.abc import Iterable
from contextlib import suppress
from pathlib import Path

from topologies.errors import InvalidInput
from topologies.util.user_files import read_user_text
lazy from topologies.stack.spec_project import SpecStack

SUFFIXES = (".yaml", ".yml")
SPEC_FIELD = re.compile(r"""^(?:\{\s*)?["']?(?:topology["']?\s*:|extends["']?\s*:.*\.ya?ml\b)""", re.MULTILINE)


def doubt_about(stack: SpecStack) -> str | None:
    """Why the current folder points to another stack than this one; None if it does not."""
    own, here = stack.spec_file(), Path.cwd()
    # A CI job may name a stack that was deployed from a checkout which is gone.
    if not (stack.is_implied or os.path.exists(own)):  # noqa: PTH110 - Path.exists raises in a private folder
        return None
    nearest = next(filter(None, map(_specs_among, _places(stack, here))), [])
    if not nearest or (own in nearest and (own.parent == here or len(nearest) == 1)):
        return None
    other = next(spec for spec in nearest if spec != own)
    return f"stack {stack} belongs to the spec {own}, not to {other}"


def note_about(stack: SpecStack) -> str | None:
    """What every command says about a stack that it may have chosen wrongly."""
    if doubt := doubt_about(stack):
        return doubt
    if not stack.is_implied:
        return None
    folder, here = stack.spec_file().parent, Path.cwd()
    is_near = folder.is_relative_to(here) or here.is_relative_to(folder)
    return None if is_near else f"this command uses your only stack, {stack}, which belongs to the spec {stack.spec_file()}"


def _places(stack: SpecStack, here: Path) -> Iterable[Iterable[Path]]:
    """Groups of files that the user may have in mind, the nearest first. Without --stack, any spec in this folder counts."""
    names = {stack.spec_file().name, *(f"{stack}{suffix}" for suffix in SUFFIXES)}
    yield (here / name for name in names)
    if stack.is_implied:
        yield (file for suffix in SUFFIXES for file in here.glob(f"*{suffix}"))
    yield (folder / name for folder in here.glob("*/") for name in names)
    for folder in here.parents:
        yield (folder / name for name in names)


def _specs_among(files: Iterable[Path]) -> list[Path]:
    specs = set()
    for file in files:
        with suppress(OSError, InvalidInput):  # what is missing or unreadable is not the user's spec
            if file.is_file() and SPEC_FIELD.search(read_user_text(file)):
                specs.add(file.resolve())
    return sorted(specs)
