"""Keeps an update from putting an empty stack in the place of one with data, because a component was renamed or moved.

Pulumi knows a component by its name and the types of its parents. When either changes, it creates all resources again and deletes
the former ones at the end. A new parent changes nothing in Docker, so it gets an alias. A new name means other volumes, so it is
refused before anything of the new stack is in the state: the next update would otherwise see a mere removal.
"""

import asyncio
import sys
from collections.abc import Callable, Collection
from dataclasses import dataclass
from typing import Any

import pulumi

from topologies.errors import InvalidInput
from topologies.provision.pulumi_errors import as_pulumi_errors
from topologies.remedies import Message, Remedy, advised
from topologies.stack.kept import CONVERGENCE_TYPE
from topologies.stack.program_state import CREDENTIALS_TYPE
from topologies.stack.state_resources import Resource
from topologies.util.waiting import POLL_SECONDS, Deadline

PROGRAM_SECONDS = 60
"""How long a new stack waits for the end of the program's code, which may itself wait for an output of that stack."""
APPLY_SECONDS = 3
"""How much longer it waits for stacks that the program declares in an `apply`."""


@dataclass(frozen=True)
class DeployedComponent:
    """A component in Pulumi's state. It `is_complete` once its servers were found as declared."""

    name: str
    urn: str
    is_complete: bool

    @property
    def has_parent(self) -> bool:
        return "$" in self.urn.split("::")[2]


def deployed_components(resources: Collection[Resource]) -> dict[str, DeployedComponent]:
    """The components of a state by their names. Pure.

    The credentials are a stack's first resource, and the convergence is its last.
    """
    components = {}
    for kind, suffix in ((CREDENTIALS_TYPE, "-credentials"), (CONVERGENCE_TYPE, "-convergence")):
        for resource in resources:
            path, found, child = resource["urn"].partition(f"${kind}::")
            if found and child.endswith(suffix):
                name = child.removesuffix(suffix)
                components[name] = DeployedComponent(name, f"{path}::{name}", is_complete=kind == CONVERGENCE_TYPE)
    return components


def with_former_urn(opts: pulumi.ResourceOptions, former: DeployedComponent) -> pulumi.ResourceOptions:
    """Options with which Pulumi finds a deployed component under any parent. Its children inherit the alias."""
    if opts.parent is None and not former.has_parent:
        return opts
    return opts.merge(pulumi.ResourceOptions(aliases=[former.urn]))


def unless_replacing(
    opts: pulumi.ResourceOptions, stack: str, undeclared: Callable[[], dict[str, str]]
) -> pulumi.ResourceOptions:
    """Options with which the component of a new `stack` is registered only after the program has declared all deployed ones.

    `undeclared` returns the stacks that are still missing, with the names of their components.
    """
    if not undeclared():
        return opts
    permission = asyncio.ensure_future(_require_declared(stack, undeclared, _end_of_program()))
    return opts.merge(pulumi.ResourceOptions(depends_on=permission))


async def _require_declared(
    stack: str, undeclared: Callable[[], dict[str, str]], end: "asyncio.Future[BaseException | None]"
) -> list[pulumi.Resource]:
    await _wait_until(lambda: not undeclared() or end.done(), Deadline("the end of the program", PROGRAM_SECONDS))
    if end.done() and (error := end.result()):  # the program has not reached its other components
        raise error
    await _wait_until(lambda: not undeclared(), Deadline("the other stacks of the program", APPLY_SECONDS))
    if removed := undeclared():
        with as_pulumi_errors():
            raise InvalidInput(_replacement(stack, removed))
    return []


async def _wait_until(condition: Callable[[], bool], deadline: Deadline) -> None:
    while not condition() and deadline.left:
        await asyncio.sleep(POLL_SECONDS)


def _end_of_program() -> "asyncio.Future[BaseException | None]":
    """A future with the error that ends the program's code, or None.

    Pulumi has no hook for that moment, but it registers the outputs of its root resource then, also after an error.
    """
    end: asyncio.Future[BaseException | None] = asyncio.get_event_loop().create_future()
    root: Any = pulumi.runtime.get_root_resource()
    register_outputs = root.register_outputs

    def register_and_tell(outputs: pulumi.Inputs) -> None:
        end.set_result(sys.exception())
        register_outputs(outputs)

    root.register_outputs = register_and_tell
    return end


def _replacement(stack: str, removed: dict[str, str]) -> Message:
    components = " and ".join(f'"{component}"' for component in removed.values())
    only_stack = next(iter(removed)) if len(removed) == 1 else None
    return advised(
        f"this update would create an empty stack {stack} and remove stack {' and '.join(removed)} with its data, so neither was "
        f"done. To keep the data, declare the component {components} under that name again; an alias cannot rename its volumes. "
        "To replace it, remove it in an update of its own",
        Remedy.UP_WITH_LOSS(only_stack, when="to do it in one update without an alias"),
    )
