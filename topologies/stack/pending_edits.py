"""Keeps commands other than `up` from deploying edits of a spec, its overrides or a user's program, and reports the edits."""

import json
import sys
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from functools import cache
from typing import Any

from topologies.errors import InvalidInput
from topologies.stack.absent_hosts import excluded
from topologies.stack.deployed_spec import PENDING, VARIABLE, deployed_spec, describe_edits
from topologies.stack.program_state import COMPONENT_TYPE
from topologies.stack.stack import Stack
from topologies.stack.state_resources import State, own_resources, prerequisites, resources_in


@contextmanager
def as_deployed(stack: Stack, changes: Mapping[str, str] | None = None) -> Iterator[None]:
    """Updates in this block deploy the deployed spec with `changes`, and `stack.spec()` returns that."""
    stack.take_over_settings()
    for note in stack.edit_notes(changes):
        _mention(note)
    stack.pinned_spec = deployed_spec(stack.home.export(), stack.name, changes)
    stack.home.variables[VARIABLE] = json.dumps({stack.name: dict(changes or {})})
    try:
        yield
    finally:
        stack.pinned_spec = None
        del stack.home.variables[VARIABLE]


def program_options(stack: Stack, options: Sequence[str] = ()) -> list[str]:
    """Within `as_deployed`: the options of `pulumi up` that leave out the other edits of a user's program.

    `options` are the update's other options. Raises InvalidInput when the program no longer declares the stack.
    """
    preview = stack.preview_of_others(options)
    if not preview:
        return []
    for diagnostic in preview.get("diagnostics") or ():
        if (message := diagnostic.get("message", "").removeprefix("warning: ")).startswith(PENDING):
            _mention(message.strip())
    urns = edited_resources(stack.home.export(), stack.name, preview.get("steps") or ())
    if urns:
        _mention(describe_edits(stack.name, [urn.rpartition("::")[2] for urn in urns]))
    return excluded(urns)


def edited_resources(state: State, stack: str, steps: Sequence[Mapping[str, Any]]) -> list[str]:
    """URNs outside the stack that the `steps` of a preview change. Pure.

    What depends on the stack may be updated, because it needs new passwords; but it is not deleted.
    """
    own = own_resources(state, stack)
    components = {resource["urn"] for resource in own if resource["type"] == COMPONENT_TYPE}
    dependents = {resource["urn"] for resource in own}
    for resource in resources_in(state):
        if prerequisites(resource) & dependents:
            dependents.add(resource["urn"])
    urns = set()
    for step in steps:
        operation, urn, resource = step["op"], step["urn"], step.get("newState") or step["oldState"]
        if operation == "delete" and urn in components:
            raise InvalidInput(
                f"the program no longer declares stack {stack}, so an update would remove it; undo that edit first"
            )
        is_default_provider = resource["type"].startswith("pulumi:providers:") and urn.rpartition("::")[2].startswith("default")
        if operation in ("same", "read", "refresh") or resource.get("parent") in components or is_default_provider:
            continue
        if operation == "delete" or urn not in dependents:
            urns.add(urn)
    return sorted(urns)


@cache
def _mention(note: str) -> None:
    """Print a note once, even if the command runs several updates."""
    print(f"note: {note}", file=sys.stderr, flush=True)
