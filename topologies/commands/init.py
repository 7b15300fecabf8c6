"""Writes the spec of a new stack."""

import re
from pathlib import Path
from typing import Annotated

import typer

from topologies.commands._command import make_console
from topologies.errors import UsageError
from topologies.remedies import Remedy
from topologies.spec.stack_name import STACK_NAME
from topologies.spec.starter import TOPOLOGIES, starter_spec

SUFFIXES = (".yaml", ".yml")


def main(
    name: Annotated[str, typer.Argument(metavar="NAME", help="The stack, for example shop.", show_default=False)],
    topology: Annotated[str, typer.Option(metavar="KIND", help=f"One of {', '.join(TOPOLOGIES)}.")] = "standalone",
) -> None:
    """Write a short, commented spec to NAME.yaml. An existing file is never overwritten."""
    if topology.lower() not in TOPOLOGIES:
        raise UsageError(f"--topology is {topology!r}, which is no topology; use one of {', '.join(TOPOLOGIES)}")
    file = spec_file(name, *(() if topology == "standalone" else ("--topology", topology)))
    up = Remedy.UP(None, str(file), when="to use it")
    try:
        with file.open("x", encoding="utf-8") as opened:
            opened.write(starter_spec(file.name, topology.lower()))
    except FileExistsError:
        raise UsageError(f"{file} exists already and was left as it is; choose another name", up) from None
    except OSError as error:
        raise UsageError(f"{file} cannot be written: {error.strerror}; choose a folder that you can write to") from None
    make_console().print(f"wrote {file}; edit it if you like, then start the stack:\n  {up.command()}", soft_wrap=True)


def spec_file(name: str, *options: str) -> Path:
    """The file for `shop`, `shop.yaml` or `redis/shop`. Raises UsageError unless its name is that of a stack.

    `options` are those of the command, which its advice repeats.
    """
    file = Path(name if name.endswith(SUFFIXES) else f"{name}.yaml")
    if not STACK_NAME.fullmatch(file.stem):
        similar = re.sub(r"[^a-z0-9]+", "-", Path(name).stem.lower())[:40].strip("-") or "shop"
        again = Remedy.INIT(None, str(file.parent / similar), *options)
        raise UsageError(f"{name!r} is no stack name, which has up to 40 lower-case letters, digits and hyphens", again)
    return file
