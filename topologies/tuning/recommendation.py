"""A recommendation, and whether the spec change that it proposes can be made. Pure."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

import yaml

from topologies.errors import ToolkitError
from topologies.spec.load import parse_spec


@dataclass(frozen=True)
class Recommendation:
    """Something worth changing. `evidence` are the figures that it follows from; `action` says what to do in words.

    `spec` are fields of the spec with their new values, as `pulumi config set` takes them, and `effect` says what they do;
    `command` is a command to run.
    """

    kind: str
    headline: str
    evidence: tuple[str, ...]
    action: str
    spec: Mapping[str, str] = field(default_factory=dict)
    effect: str = ""
    command: str = ""


@dataclass(frozen=True)
class NotMeasurable:
    """What could not be found out, why, and the spec change with which the next run can."""

    what: str
    reason: str
    spec: Mapping[str, str] = field(default_factory=dict)
    effect: str = ""


def is_valid_change(spec: Mapping[str, Any], changes: Mapping[str, str]) -> bool:
    """Whether the spec of a stack, as its inventory has it, stays valid with these changes."""
    of_others = {"sentinel", "cluster"} - {spec["topology"]}  # an inventory has all sections, a spec only those of its topology
    own = {name: value for name, value in spec.items() if name not in of_others}
    try:
        return parse_spec(yaml.safe_dump(own), changes).spec is not None
    except ToolkitError:
        return False
