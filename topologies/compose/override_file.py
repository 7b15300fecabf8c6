"""The Compose override that this toolkit writes. A checksum tells it from a user's file, which is never overwritten."""

import hashlib
from collections.abc import Iterable, Mapping
from pathlib import Path
from typing import Any

import yaml

from topologies.errors import NotOurs
from topologies.remedies import Remedy
from topologies.util.user_files import read_user_text

MARK = "# Written by redis-topologies; checksum "
EXPLANATION = f"# These services lead to stacks. `{Remedy.UNDO_COMPOSE().command()}` gives you your own ones back.\n"
OVERRIDE_TAG = "!override"
RESET_TAG = "!reset"
SECTIONS = ("services", "networks", "volumes")


class Replacement(dict[str, Any]):
    """A mapping that takes the place of the user's, instead of being merged with it."""


class _ReplacementList(list[Any]):
    pass


class _Reset:
    """Removes the user's value."""


def replacing(values: Mapping[str, Any], removed: Iterable[str] = ()) -> dict[str, Any]:
    """The keys of a service that give it exactly these `values`, and none of the `removed` ones."""
    keys: dict[str, Any] = {key: _Reset() for key in sorted(removed)}
    for key, value in values.items():
        if isinstance(value, dict):
            keys[key] = Replacement(value)
        elif isinstance(value, list):
            keys[key] = _ReplacementList(value)
        else:
            keys[key] = value
    return keys


class _Dumper(yaml.SafeDumper):
    def ignore_aliases(self, _data: object) -> bool:
        return True


class _Loader(yaml.SafeLoader):
    pass


def _construct_replacement(loader: Any, node: yaml.Node) -> Replacement | _ReplacementList:
    if isinstance(node, yaml.SequenceNode):
        return _ReplacementList(loader.construct_sequence(node, deep=True))
    return Replacement(loader.construct_mapping(node, deep=True))


def _represent_text(dumper: yaml.SafeDumper, text: str) -> yaml.Node:
    return dumper.represent_scalar("tag:yaml.org,2002:str", text, style="|" if "\n" in text else None)


_Dumper.add_representer(str, _represent_text)
_Dumper.add_representer(Replacement, lambda dumper, value: dumper.represent_mapping(OVERRIDE_TAG, value))
_Dumper.add_representer(_ReplacementList, lambda dumper, value: dumper.represent_sequence(OVERRIDE_TAG, value))
_Dumper.add_representer(_Reset, lambda dumper, _value: dumper.represent_sequence(RESET_TAG, []))
_Loader.add_constructor(OVERRIDE_TAG, _construct_replacement)
_Loader.add_constructor(RESET_TAG, lambda _loader, _node: _Reset())


def is_generated(file: Path) -> bool:
    if not file.is_file():
        return False
    with file.open("rb") as content:
        return content.read(len(MARK)) == MARK.encode()


def read_override(file: Path) -> dict[str, Any]:
    """The content of our override; empty if there is none. Raises NotOurs for a file that a person has written or edited."""
    empty: dict[str, Any] = {section: {} for section in SECTIONS}
    if not file.exists() and not file.is_symlink():
        return empty
    first, _, body = (read_user_text(file, errors="replace") if is_generated(file) else "").partition("\n")
    if first != MARK + _checksum(body):
        raise NotOurs(f"{file} was written or edited by hand, and was left as it is; rename it, and run the command again")
    content: dict[str, Any] = yaml.load(body, _Loader)  # noqa: S506 - a SafeLoader
    return empty | content


def override_text(content: Mapping[str, Any]) -> str:
    body = EXPLANATION + yaml.dump(dict(content), Dumper=_Dumper, sort_keys=False, width=200)
    return f"{MARK}{_checksum(body)}\n{body}"


def _checksum(body: str) -> str:
    return hashlib.sha256(body.encode()).hexdigest()[:16]
