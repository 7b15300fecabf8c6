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
from typing import Any

from topologies.errors import ToolkitError, Unreachable
from topologies.pulumi_cli.pulumi_stack import PulumiStack
from topologies.stack.kept import read_record
from topologies.stack.ownership import owner_id
from topologies.stack.stack_config import PROJECT

LABELLED_TYPES = ("docker:index/container:Container", "docker:index/network:Network")
"""Not volumes: one that was adopted keeps the label of its former owner."""
NO_TAGS = "does not support stack tags"
"""What older versions of Pulumi say of a self-managed backend."""


@dataclass(frozen=True)
class OwnerRecord:
    """Where the id of `stack` is kept: with the Pulumi stack `home`."""

    stack: str
    home: PulumiStack

    @property
    def tag(self) -> str:
        """The name of a tag has at most 40 characters."""
        return f"{PROJECT}-owner:{hashlib.sha256(self.stack.encode()).hexdigest()[:12]}"

    def read(self) -> str | None:
        """The id in the tag. A stack of an earlier release has it in its state, or while it is down in what it has kept."""
        tags = self._tags()
        owner = tags.get(self.tag) or owner_in_state(self.home.export(), self.stack)
        if owner is None and tags and (kept := read_record(self.home, self.stack)):
            return kept.owner
        return owner

    def write(self, owner: str) -> None:
        if self._tags().get(self.tag) != owner:
            self.home.run("stack", "tag", "set", self.tag, owner)

    def _tags(self) -> dict[str, str]:
        try:
            return json.loads(self.home.run("stack", "tag", "ls", "--json")) or {}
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


def owner_of(stack: str, home: PulumiStack) -> str:
    """The owner id of a stack from a spec file: the recorded one, else a new one."""
    url = home.workspace.backend_url
    if home.workspace.backend_folder is None:
        with suppress(Unreachable):  # the stack or its backend is lost, and its volumes and backups must still be found
            return OwnerRecord(stack, home).read() or owner_id(stack, url)
    return owner_id(stack, url)
