"""The spec that `up` applied last. Every other command that runs Pulumi deploys this one, whatever was edited since."""

import json
import os
from collections.abc import Iterator, Mapping
from typing import Any

from topologies.remedies import Remedy
from topologies.spec.fields.engine import EngineSpec
from topologies.spec.fields.stack import Spec
from topologies.spec.overrides import apply_overrides
from topologies.spec.stored import stored_spec
from topologies.spec.yaml_reader import YamlDocument
from topologies.stack.earlier_releases import completed
from topologies.stack.kept import CONVERGENCE_TYPE
from topologies.stack.program_state import CREDENTIALS_TYPE
from topologies.stack.state_resources import State, inputs_of, outputs_of, own_resources

VARIABLE = "REDIS_TOPOLOGIES_AS_DEPLOYED"
"""Tells the Pulumi program to use deployed specs. JSON: by stack, the overrides that the running command makes itself."""
PENDING = "edits are pending"


def own_changes(stack: str) -> dict[str, str] | None:
    """In the Pulumi program: what the running command changes in the deployed spec. None when the update applies edits."""
    text = os.environ.get(VARIABLE)
    return dict(json.loads(text).get(stack, {})) if text else None


def deployed_spec(state: State, stack: str, changes: Mapping[str, str] | None = None) -> Spec | None:
    """The spec in a state, or None if the stack is not up. The secrets of `monitoring` are hidden. Pure.

    An `up` that was interrupted counts: going back to the spec before it would remove the nodes and users that it has added.
    """
    resources = own_resources(state, stack)
    inventory = outputs_of(resources, CONVERGENCE_TYPE).get("inventory")
    text = completed({**inputs_of(resources, CREDENTIALS_TYPE), "inventory": inventory}).get("spec")
    if not text:
        return None
    spec = stored_spec(json.loads(text))
    document = YamlDocument(spec.as_data())
    apply_overrides(document, changes or {})
    return stored_spec(document.data)


def edited_fields(deployed: Spec, declared: Spec) -> list[str]:
    """The paths of the fields that differ. Engine fields that the spec leaves unset do not count. Pure."""
    before, after = (spec.model_dump(mode="json", exclude={"engine"}) for spec in (deployed, declared))
    return [*(() if _fits(deployed.engine, declared.engine) else ("engine",)), *_differences(before, after)]


def describe_edits(stack: str, fields: list[str]) -> str:
    return f"{PENDING} ({', '.join(fields)}); only `{Remedy.UP(stack).command()}` applies them"


def _fits(deployed: EngineSpec, declared: EngineSpec) -> bool:
    if declared.user != deployed.user or (declared.modules == () and deployed.modules):
        return False
    if declared.image:
        return declared.image == deployed.image
    return declared.name == deployed.name and declared.allows(deployed.version)


def _differences(before: Any, after: Any, path: tuple[str, ...] = ()) -> Iterator[str]:
    if isinstance(before, dict) and isinstance(after, dict):
        for name in {**before, **after}:
            yield from _differences(before.get(name), after.get(name), (*path, name))
    elif before != after:
        yield ".".join(path)
