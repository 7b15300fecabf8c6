"""Texts of any length in the tags of a Pulumi stack: the only place in a backend that `pulumi destroy` leaves as it is."""

import json
from collections.abc import Mapping
from itertools import count, takewhile

from topologies.errors import ToolkitError
from topologies.stack.pulumi_cli.pulumi_stack import PulumiStack

PREFIX = "redis-topologies:"
LONGEST_VALUE = 256
"""In Pulumi Cloud. Self-managed backends have no limit."""


def tag_name(key: str, part: int = 0) -> str:
    return f"{PREFIX}{key}:{part}"


def read_texts(home: PulumiStack) -> dict[str, str]:
    """All texts by their keys."""
    tags = _tags(home)
    keys = [name.split(":")[1] for name in tags if name.startswith(PREFIX) and name.endswith(":0")]
    return {key: "".join(tags[name] for name in _parts(tags, key)) for key in keys}


def write_text(home: PulumiStack, key: str, text: str) -> None:
    """Store a text, in parts if the backend refuses it whole; an empty one removes the key."""
    before = _parts(tags := _tags(home), key)
    if "".join(tags[name] for name in before) == text:
        return
    try:
        written = _write_parts(home, key, text, len(text) or 1)
    except ToolkitError:
        written = _write_parts(home, key, text, LONGEST_VALUE)
    for name in reversed(before[written:]):
        home.run("stack", "tag", "rm", name)


def _write_parts(home: PulumiStack, key: str, text: str, length: int) -> int:
    starts = range(0, len(text), length)
    for part, start in enumerate(starts):
        home.run("stack", "tag", "set", tag_name(key, part), text[start : start + length])
    return len(starts)


def _tags(home: PulumiStack) -> dict[str, str]:
    return json.loads(home.run("stack", "tag", "ls", "--json")) or {}


def _parts(tags: Mapping[str, str], key: str) -> list[str]:
    return list(takewhile(tags.__contains__, (tag_name(key, part) for part in count())))
