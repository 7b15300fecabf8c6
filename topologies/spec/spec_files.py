"""Reads a spec file and the files that it extends into one document. `load.py` checks the result."""

import os
from collections.abc import Collection, Iterator
from dataclasses import replace
from pathlib import Path
from typing import Any

from topologies.errors import InvalidInput
from topologies.remedies import Message, Remedy, advised
from topologies.spec.field_paths import EXTENDS, listed, near
from topologies.spec.merging import merge
from topologies.spec.spellings import standard_spelling
from topologies.spec.yaml_reader import YamlDocument, read_yaml
from topologies.util.user_files import LARGEST_CONFIGURATION, read_user_text

LONGEST_CHAIN = 8
"""Files of one spec, with the one that the user names."""
PATH_FIELDS = {"backup": ("ca",), "tls": ("ca",), "standby_of": ("ca_file", "password_file", "outputs")}
"""The fields that name a file on this machine, by section. Each entry of `passwords` has one more."""


def read_spec(file: Path) -> YamlDocument:
    """The fields of a spec file and of its bases, in the standard spelling. Raises InvalidInput."""
    return spec_document(_read_text(file), str(file), file)


def spec_document(text: str, source: str, file: Path | None = None) -> YamlDocument:
    """The same for a text. Unless it comes from `file`, its `extends` begins at the current folder."""
    chain = [(source, _parse(text, source))]
    files = [file.resolve()] if file else []
    own_folder = folder = files[0].parent if files else Path()
    while base := _base_of(*chain[-1], folder):
        names = " -> ".join([*(name for name, _ in chain), _shown(base)])
        if base in files:
            raise InvalidInput(f"the files extend each other in a circle: {names}; remove one of their `{EXTENDS}`")
        if len(chain) == LONGEST_CHAIN:
            raise InvalidInput(f"a spec may have {LONGEST_CHAIN} files, and this one has more: {names}; merge some of them")
        document = _read_base(base, *chain[-1], in_use=files)
        folder = base.parent
        if folder != own_folder.resolve():
            _make_paths_absolute(document.data, folder)
        chain.append((_shown(base), document))
        files.append(base)

    merged = YamlDocument({})
    for name, document in reversed(chain):
        document.data.pop(EXTENDS, None)
        merge(merged, _with_file_name(document, name) if len(chain) > 1 else document)
    return merged


def _parse(text: str, source: str) -> YamlDocument:
    document = read_yaml(text, source)
    if document.data is None:
        raise InvalidInput(f"{source} is empty; write at least one line, for example topology: cluster")
    if not isinstance(document.data, dict):
        kind = "a list" if isinstance(document.data, list) else "a single value"
        raise InvalidInput(f"{source} holds {kind} where a mapping is needed; write for example topology: cluster")
    document.data = standard_spelling(document.data)
    return document


def _base_of(source: str, document: YamlDocument, folder: Path) -> Path | None:
    if EXTENDS not in document.data:
        return None
    name = document.data[EXTENDS]
    if not isinstance(name, str) or not name.strip() or not name.isprintable():
        place = document.lines[EXTENDS]
        raise InvalidInput(f"{source}, {place}: `{EXTENDS}` must name one file; write for example {EXTENDS}: base.yaml")
    return (folder / os.path.expanduser(name)).resolve()  # noqa: PTH111 - no error for an unknown user


def _read_base(base: Path, source: str, extending: YamlDocument, in_use: Collection[Path]) -> YamlDocument:
    shown = _shown(base)
    try:
        text = _read_text(Path(shown), in_use)
    except InvalidInput as error:
        raise InvalidInput(advised(f"{source}, {extending.lines[EXTENDS]}: ", error)) from None
    return _parse(text, shown)


def _shown(file: Path) -> str:
    """The shortest name of a file that works in the current folder."""
    here = os.path.realpath(os.curdir)
    return str(file.relative_to(here) if file.is_relative_to(here) else file)


def _make_paths_absolute(data: dict[str, Any], folder: Path) -> None:
    for section, name in _path_fields(data):
        value = section[name]
        is_path = isinstance(value, str) and value and "\n" not in value  # backup.ca may be the certificate itself
        if is_path and not value.startswith("~"):
            section[name] = str(folder / value)


def _path_fields(data: dict[str, Any]) -> Iterator[tuple[dict[str, Any], str]]:
    sections = [(data.get(section), names) for section, names in PATH_FIELDS.items()]
    if isinstance(passwords := data.get("passwords"), dict):
        sections += [(source, ("file",)) for source in passwords.values()]
    for section, names in sections:
        for name in names:
            if isinstance(section, dict) and name in section:
                yield section, name


def _with_file_name(document: YamlDocument, name: str) -> YamlDocument:
    lines = {path: f"{name}, {line}" for path, line in document.lines.items()}
    problems = [replace(problem, where=lines.get(problem.path, name)) for problem in document.problems]
    return replace(document, lines=lines, problems=problems)


def _read_text(path: Path, in_use: Collection[Path] = ()) -> str:
    """The text of a spec file; raises InvalidInput with the files that exist, other than those `in_use` by the same spec."""
    try:
        return read_user_text(path, LARGEST_CONFIGURATION)
    except FileNotFoundError:
        raise InvalidInput(advised(f"there is no file {path}; ", _others(path, in_use))) from None
    except IsADirectoryError:
        raise InvalidInput(advised(f"{path} is a folder, not a spec; ", _others(path / "spec.yaml", in_use))) from None
    except OSError as error:
        raise InvalidInput(f"{path} cannot be read: {error.strerror}; check its permissions") from None


def _others(path: Path, in_use: Collection[Path]) -> str | Message:
    """What to use in place of a file that does not exist."""
    folder = path.parent
    if not folder.is_dir():
        return f"the folder {folder} does not exist either; name an existing YAML file"
    names = sorted(other.name for other in (*folder.glob("*.yaml"), *folder.glob("*.yml")) if other.resolve() not in in_use)
    if not names:
        kind = "other YAML file" if in_use else "YAML file"
        return advised(f"{folder} has no {kind}; name an existing one", Remedy.INIT(None, "shop", when="to write one"))
    meant = near(path.name, names)
    return f"did you mean {folder / meant}?" if meant else f"in {folder} are {listed(names)}"
