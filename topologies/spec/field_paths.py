"""The fields of a spec by path, for messages, overrides and the YAML reader."""

import difflib
from collections.abc import Iterable, Iterator, Mapping
from functools import cache
from types import UnionType
from typing import Annotated, Any, Literal, Union, get_args, get_origin

from annotated_types import Ge, Gt, Le
from pydantic import BaseModel, SecretStr
from pydantic.fields import FieldInfo

from topologies.spec.fields.stack import Spec
from topologies.util.byte_sizes import parse_bytes

FREE_SECTIONS = ("parameters", "users")
"""Sections whose keys are not fields of the spec: names of server parameters, names of users."""

NAMED_SECTIONS = ("hosts", "passwords")
"""Sections with entries that all have the same fields, each under a name that the user gives it."""
ANY_NAME = "NAME"
EXTENDS = "extends"
"""Names the base of a file. It is no field of the spec that the files make together."""


def _types(annotation: Any) -> Iterator[Any]:
    """The types that a value may have, without Annotated, Optional and unions."""
    origin = get_origin(annotation)
    if origin is Annotated:
        yield from _types(get_args(annotation)[0])
    elif origin in (Union, UnionType):
        for part in get_args(annotation):
            yield from _types(part)
    elif annotation is not type(None):
        yield annotation


def section_of(info: FieldInfo) -> type[BaseModel] | None:
    """The model of a field that is a section of its own."""
    found = next(_types(info.annotation), None)
    return found if isinstance(found, type) and issubclass(found, BaseModel) else None


def by_word(info: FieldInfo) -> dict[str, FieldInfo]:
    """The fields of a section whose names are a fixed list with one type of value, such as kinds of fault; otherwise none."""
    found = next(_types(info.annotation), None)
    if get_origin(found) is not Mapping or get_origin(get_args(found)[0]) is not Literal:
        return {}
    words, value = get_args(found)
    return {word: FieldInfo.from_annotation(value) for word in get_args(words)}


def entry_of(info: FieldInfo) -> type[BaseModel] | None:
    """The model of the entries of a section with names that the user gives."""
    found = next(_types(info.annotation), None)
    value = get_args(found)[1] if get_origin(found) is dict else None
    return value if isinstance(value, type) and issubclass(value, BaseModel) else None


@cache
def all_fields() -> dict[str, FieldInfo]:
    """Every field by dotted path, sections included."""

    def walk(model: type[BaseModel], prefix: str) -> Iterator[tuple[str, FieldInfo]]:
        for name, info in model.model_fields.items():
            yield prefix + name, info
            if section := section_of(info):
                yield from walk(section, f"{prefix}{name}.")
            for word, inner in by_word(info).items():
                yield f"{prefix}{name}.{word}", inner
            if entry := entry_of(info):
                yield f"{prefix}{name}.{ANY_NAME}", FieldInfo.from_annotation(entry)
                yield from walk(entry, f"{prefix}{name}.{ANY_NAME}.")

    return dict(walk(Spec, ""))


def general_path(path: str) -> str:
    """The path of a field as in `all_fields`: hosts.a.zone -> hosts.NAME.zone."""
    section, *inside = path.split(".")
    return ".".join((section, ANY_NAME, *inside[1:])) if section in NAMED_SECTIONS and inside else path


def choices(info: FieldInfo) -> tuple[str, ...]:
    """The words that a field accepts, if there is a fixed list."""
    return tuple(str(word) for part in _types(info.annotation) if get_origin(part) is Literal for word in get_args(part))


def takes(info: FieldInfo, *kinds: type) -> bool:
    """Whether a field accepts values of one of these types."""
    return any(part in kinds for part in _types(info.annotation))


def is_size(info: FieldInfo) -> bool:
    """Whether a field is a number of bytes."""
    return _parses_bytes((info.annotation, *info.metadata))


def _parses_bytes(annotations: tuple[Any, ...]) -> bool:
    return any(getattr(part, "func", None) is parse_bytes or _parses_bytes(get_args(part)) for part in annotations)


def may_be_secret(field: str) -> bool:
    """Whether the field is a secret, or a section with one. A mistyped address of a webhook still has its token."""
    inside = (info for path, info in all_fields().items() if f"{path}.".startswith(f"{general_path(field)}."))
    return any(takes(info, SecretStr) or not info.repr for info in inside)


def is_section(info: FieldInfo) -> bool:
    """Whether a field holds further fields or entries."""
    return section_of(info) is not None or any(get_origin(part) in (dict, Mapping) for part in _types(info.annotation))


@cache
def text_fields() -> frozenset[str]:
    """Paths of fields that are text, so that `version: 8.0` is not read as a number."""

    def is_text(info: FieldInfo) -> bool:
        return all(part in (str, SecretStr) or get_origin(part) is Literal for part in _types(info.annotation))

    return frozenset(path for path, info in all_fields().items() if is_text(info))


def is_text_field(path: tuple[str, ...]) -> bool:
    """Whether a value at this place is text, whatever it looks like to YAML."""
    return general_path(".".join(path)) in text_fields() or (path[:1] == ("users",) and len(path) == 2)


def names_in(section: str) -> tuple[str, ...]:
    """Names of the fields of a section, '' for the top."""
    prefix = f"{general_path(section)}." if section else ""
    return tuple(
        path.removeprefix(prefix) for path in all_fields() if path.startswith(prefix) and "." not in path.removeprefix(prefix)
    )


def near(word: str, known: Iterable[str]) -> str:
    """The known word that is closest to `word`, or ''."""
    return next(iter(difflib.get_close_matches(word.lower(), list(known), n=1, cutoff=0.6)), "")


def listed(words: Iterable[object]) -> str:
    """'a, b or c'."""
    *most, last = (str(word) for word in words)
    return f"{', '.join(most)} or {last}" if most else last


def bounds(info: FieldInfo) -> str:
    """The range of a number in words: '1 to 7', '1 or more', 'more than 0, up to 3600'; '' without one."""
    low = next((m.ge for m in info.metadata if isinstance(m, Ge)), None)
    above = next((m.gt for m in info.metadata if isinstance(m, Gt)), None)
    high = next((m.le for m in info.metadata if isinstance(m, Le)), None)
    if above is not None:
        return f"more than {above}" + (f", up to {high}" if high is not None else "")
    if low is not None:
        return f"{low} to {high}" if high is not None else f"{low} or more"
    return ""
