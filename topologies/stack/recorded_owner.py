"""The owner id that a stack has, however the URL of its backend is spelled.

One remote backend has many URLs (`?profile=…`, another login, another name of its host), and no rule can tell all that mean the
same. So an id is derived from the URL only once, and then kept in a tag of the Pulumi stack, which outlives `pulumi destroy`. A
local backend has a file for this purpose, see `ownership.py`.
"""

import hashlib
import json
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass
from functools import cache
from pathlib import Path
from typing import Any

from topologies.errors import ToolkitError, Unreachable
from topologies.paths import PROJECT_FOLDER
from topologies.stack.kept import read_record
from topologies.stack.ownership import backend_folder, backend_url, owner_id
from topologies.stack.stack_config import OWNER_KEY, PROJECT, settings
from topologies.stack.stack_tags import PulumiStack

LABELLED_TYPES = ("docker:index/container:Container", "docker:index/network:Network")
"""Not volumes: one that was adopted keeps the label of its former owner."""
NO_TAGS = "does not support stack tags"
"""What older versions of Pulumi say of a self-managed backend."""


@dataclass(frozen=True)
class OwnerRecord:
    """Where the id of `stack` is kept: with a Pulumi stack of the project in `folder`."""

    stack: str
    pulumi_stack: str
    folder: Path

    @property
    def tag(self) -> str:
        """The name of a tag has at most 40 characters."""
        return f"{PROJECT}-owner:{hashlib.sha256(self.stack.encode()).hexdigest()[:12]}"

    @property
    def _home(self) -> PulumiStack:
        return PulumiStack(self.pulumi_stack, self.folder)

    def read(self) -> str | None:
        """The id in the tag. A stack of an earlier release has it in its state, or while it is down in what it has kept."""
        tags = self._tags()
        owner = tags.get(self.tag) or owner_in_state(json.loads(self._home.run("stack", "export")), self.stack)
        if owner is None and tags and (kept := read_record(self._home, self.stack)):
            return kept.owner
        return owner

    def write(self, owner: str) -> None:
        if self._tags().get(self.tag) != owner:
            self._home.run("stack", "tag", "set", self.tag, owner)

    def _tags(self) -> dict[str, str]:
        try:
            return json.loads(self._home.run("stack", "tag", "ls", "--json")) or {}
        except ToolkitError as error:
            if NO_TAGS in str(error):
                return {}
            raise


def owner_in_state(exported: Mapping[str, Any], stack: str) -> str | None:
    """The owner label of a stack's objects in an exported state. Pure."""
    for resource in (exported.get("deployment") or {}).get("resources") or ():
        if resource["type"] in LABELLED_TYPES:
            labels = {entry["label"]: entry["value"] for entry in resource["inputs"].get("labels") or ()}
            if labels.get(f"{PROJECT}.stack") == stack and (owner := labels.get(f"{PROJECT}.owner")):
                return str(owner)
    return None


def owner_of(stack: str, values: Mapping[str, str] | None = None) -> str:
    """The owner id of a checkout's stack: the one that its settings adopt, else the recorded one, else a new one."""
    if adopted := (settings(stack) if values is None else values).get(OWNER_KEY):
        return adopted
    url = backend_url()
    if backend_folder(url) is None:
        with suppress(Unreachable):  # the stack or its backend is lost, and its volumes and backups must still be found
            return _recorded(stack, url) or owner_id(stack, url)
    return owner_id(stack, url)


@cache
def _recorded(stack: str, _backend: str) -> str | None:
    return OwnerRecord(stack, stack, PROJECT_FOLDER).read()
