"""Compares the inputs of a container before and after a program's transforms. Pure.

Inputs have the names that Pulumi's engine uses, such as `logOpts`.
"""

import hashlib
import json
from collections.abc import Collection, Iterator, Mapping
from typing import Any

from topologies.plan.nodes import LABEL_PREFIX

Inputs = Mapping[str, Any]

FIXED = {
    "name": "it is the component that names its containers",
    "image": "set engine.image instead",
    "memory": "set the fields of `memory` instead",
    "memorySwap": "set the fields of `memory` instead",
}
"""Inputs that an update compares with the spec, so that a transform cannot keep them. With the way out."""
ONLY_EXTENDED = ("labels", "volumes", "networksAdvanced")
"""Without our entries, a container has no owner, no data or no address."""
CHANGED_IN_PLACE = ("cpuShares", "restart", "mustRun")


def changed_inputs(declared: Inputs, transformed: Inputs) -> dict[str, Any]:
    """The new values of the inputs that differ; None for a removed one."""
    names = sorted(declared.keys() | transformed.keys())
    return {name: transformed.get(name) for name in names if declared.get(name) != transformed.get(name)}


def refused_changes(declared: Inputs, changes: Inputs) -> Iterator[str]:
    for name, value in changes.items():
        if name in FIXED:
            yield f"it changes `{name}`; {FIXED[name]}"
        elif name in ONLY_EXTENDED and not all(_has_entry(value, entry) for entry in declared.get(name) or ()):
            yield f"it removes entries of `{name}`; append yours to the list"


def digest_of(changes: Inputs) -> str:
    """A digest of the changes that need a new container; empty without any. This is a stored format."""
    replacing = {name: _without_own_labels(name, value) for name, value in changes.items() if name not in CHANGED_IN_PLACE}
    if not replacing:
        return ""
    text = json.dumps(replacing, sort_keys=True, default=lambda _output: "unknown in this preview")
    return hashlib.sha256(text.encode()).hexdigest()[:16]


def has_arrived(transformed: Inputs, stored: Inputs, names: Collection[str]) -> bool:
    """Whether the inputs in Pulumi's state, with which a container was created, have these values."""
    for name in set(names).difference(CHANGED_IN_PLACE):
        wanted, found = (_without_own_labels(name, inputs.get(name)) for inputs in (transformed, stored))
        is_map = isinstance(wanted, dict) and all(isinstance(value, str) for value in wanted.values())
        if not (wanted == found if is_map else _matches(wanted, found)):
            return False
    return True


def _matches(wanted: Any, found: Any) -> bool:
    """Equality, except that the provider fills objects with defaults, and that a refresh reorders lists."""
    if not wanted and not found:
        return True
    if isinstance(wanted, dict) and isinstance(found, dict):
        return all(_matches(value, found.get(key)) for key, value in wanted.items())
    if isinstance(wanted, list) and isinstance(found, list):
        return len(wanted) == len(found) and all(_has_entry(found, entry) for entry in wanted)
    return bool(wanted == found)


def _has_entry(entries: Any, wanted: Any) -> bool:
    return isinstance(entries, list) and any(_matches(wanted, entry) for entry in entries)


def _without_own_labels(name: str, value: Any) -> Any:
    """Our own labels differ between releases."""
    if name != "labels" or not isinstance(value, list):
        return value
    return [entry for entry in value if not str(entry.get("label")).startswith(f"{LABEL_PREFIX}.")]
