"""Writes the spec of a new stack."""

import os
import re
import sys
from collections.abc import Sequence
from functools import partial
from pathlib import Path
from typing import Annotated

import typer

from topologies.commands._output import make_console
from topologies.errors import InvalidInput, UsageError
from topologies.remedies import Remedy
from topologies.spec.starter import TOPOLOGIES, starter_shape, starter_spec
lazy from topologies.commands._compose_service import read_service
lazy from topologies.commands._spec_file import base_of
lazy from topologies.compose.former_server import FormerServer, read_if_present, server_of_conf
lazy from topologies.compose.imported_spec import import_spec
lazy from topologies.compose.project import choose_service, read_project
lazy from topologies.docker.engine.virtual_machine import hides_containers
lazy from topologies.spec.stack_name import STACK_NAME

SUFFIXES = (".yaml", ".yml")


def main(
    name: Annotated[str, typer.Argument(metavar="NAME", help="The stack, for example shop.", show_default=False)],
    topology: Annotated[
        str | None, typer.Option(metavar="KIND", help=f"One of {', '.join(TOPOLOGIES)}; default: standalone.")
    ] = None,
    sources: Annotated[
        list[Path] | None,
        typer.Option("--from", metavar="FILE", help="Take the settings from a redis.conf, or from one or more Compose files."),
    ] = None,
    service: Annotated[str | None, typer.Option(metavar="NAME", help="With a Compose file: which of its services.")] = None,
) -> None:
    """Write a short, commented spec to NAME.yaml. An existing file is never overwritten."""
    if topology is not None and topology.lower() not in TOPOLOGIES:
        raise UsageError(f"--topology is {topology!r}, which is no topology; use one of {', '.join(TOPOLOGIES)}")
    sources = sources or []
    given = [("--topology", topology), *(("--from", source) for source in sources), ("--service", service)]
    file = spec_file(name, *(word for option, value in given if value for word in (option, str(value))))
    up = Remedy.UP(None, str(file), when="to use it")
    if os.path.lexists(file):
        raise UsageError(f"{file} exists already and was left as it is; choose another name", up)
    if service and not any(map(_is_compose_file, sources)):
        raise UsageError("--service names a service of a Compose file; add --from compose.yaml, or leave it out")
    server = _read_server(sources, service) if sources else None
    is_cluster = server is not None and server.value("cluster-enabled").lower() == "yes"
    kind = (topology or ("cluster" if is_cluster else "standalone")).lower()
    needs_ports = kind == "cluster" and hides_containers()
    if server:
        _write_imported(file, server, starter_shape(file.name, kind, needs_ports))
    else:
        _create(file, starter_spec(file.name, kind, needs_ports))
    make_console().print(f"wrote {file}; edit it if you like, then start the stack:\n  {up.command()}", soft_wrap=True)


def _is_compose_file(file: Path) -> bool:
    text = read_if_present(file)
    if text is None:
        raise InvalidInput(f"{file} cannot be read; --from takes the path of a Compose file or a redis.conf")
    return file.suffix.lower() in (*SUFFIXES, ".json") or bool(re.search(r"^services:", text, re.MULTILINE))


def _read_server(sources: Sequence[Path], service: str | None) -> FormerServer:
    confs = [source for source in sources if not _is_compose_file(source)]
    if confs and len(sources) > 1:
        raise UsageError(f"{confs[0]} is no Compose file; --from takes several Compose files, or one redis.conf")
    if confs:
        return server_of_conf(confs[0])
    project = read_project(*sources)
    if service is None and len(project.redis_services) > 1 and sys.stdin.isatty():
        service = typer.prompt(f"Which service ({', '.join(project.redis_services)})")
    return read_service(project, choose_service(project, service), partial(make_console().print, soft_wrap=True))


def _write_imported(file: Path, server: FormerServer, shape: str) -> None:
    password_file = file.with_suffix(".password")
    # The paths in a spec are relative to its folder, or in a checkout to that.
    imported = import_spec(server, shape, os.path.relpath(password_file, base_of(file)))
    console = make_console()
    if server.password:
        if read_if_present(password_file) != f"{server.password}\n":
            _create(password_file, f"{server.password}\n", mode=0o600)
        console.print(f"the password is in {password_file}; keep that file out of version control", soft_wrap=True)
    _create(file, imported.text)
    names_by_reason: dict[str, list[str]] = {}
    for name, reason in imported.left_out.items():
        names_by_reason.setdefault(reason, []).append(name)
    for reason, names in names_by_reason.items():
        console.print(f"not carried: {', '.join(names)}: {reason}", soft_wrap=True)
    for note in imported.notes:
        console.print(f"note: {note}", soft_wrap=True)


def _create(file: Path, text: str, mode: int = 0o666) -> None:
    try:
        with open(file, "x", encoding="utf-8", opener=partial(os.open, mode=mode)) as opened:
            opened.write(text)
    except FileExistsError:
        raise UsageError(f"{file} exists already and was left as it is; choose another name") from None
    except OSError as error:
        raise UsageError(f"{file} cannot be written: {error.strerror}; choose a folder that you can write to") from None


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
