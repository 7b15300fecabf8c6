"""Stores the owner id of a stack in a remote Pulumi backend, so that the id does not depend on the backend's URL.

The owner id is a label on every Docker object of the stack, and the first one is derived from the URL of the backend. But one
remote backend has many URLs: two users may differ in `?profile=…`, the login or the host name. Each would get an id of their own,
and take the stack for a stranger's. So the first id is stored in a tag of the Pulumi stack, and tags survive `pulumi destroy`.

A local backend needs no tag, because its folder has an identity file; see `ownership.py`.
"""

import hashlib
import json
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass
from typing import Any

from topologies.errors import ToolkitError, Unreachable
from topologies.stack.kept import read_record
from topologies.stack.ownership import owner_id
from topologies.stack.pulumi_cli.pulumi_stack import PulumiStack
from topologies.stack.stack_config import PROJECT

LABELLED_TYPES = ("docker:index/container:Container", "docker:index/network:Network")
"""The resources whose owner label is reliable. An adopted volume still has the label of its former owner."""
NO_TAGS = "does not support stack tags"
"""Part of the error with which older versions of Pulumi refuse tags in a self-managed backend, such as S3."""


@dataclass(frozen=True)
class OwnerRecord:
    """The tag that holds the owner id of `stack`. It is on the Pulumi stack `home`, which may contain several stacks."""

    stack: str
    home: PulumiStack

    @property
    def tag(self) -> str:
        """The name of the tag. The stack's name is hashed, because Pulumi allows only 40 characters."""
        return f"{PROJECT}-owner:{hashlib.sha256(self.stack.encode()).hexdigest()[:12]}"

    def read(self) -> str | None:
        """Return the stored owner id, or None for a new stack.

        Earlier releases wrote no tag. Their id is read from the labels in the state, or, if the stack is down, from the record
        that `down` has left (`kept.py`).
        """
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
    """Read the owner id from the labels of a stack's resources in an exported state; None if it has none. Pure."""
    for resource in (exported.get("deployment") or {}).get("resources") or ():
        if resource["type"] in LABELLED_TYPES:
            labels = {entry["label"]: entry["value"] for entry in resource["inputs"].get("labels") or ()}
            if labels.get(f"{PROJECT}.stack") == stack and (owner := labels.get(f"{PROJECT}.owner")):
                return str(owner)
    return None


def owner_of(stack: str, home: PulumiStack) -> str:
    """Return the owner id of a stack that a spec file declares: the stored id, or else one derived from the backend."""
    url = home.workspace.backend_url
    if home.workspace.backend_folder is None:
        with suppress(Unreachable):  # even if the backend has lost the stack, commands must find its volumes and backups
            return OwnerRecord(stack, home).read() or owner_id(stack, url)
    return owner_id(stack, url)
