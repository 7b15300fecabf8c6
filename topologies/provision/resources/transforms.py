"""Makes the transforms of a program part of the decision to replace a container.

A container that stays ignores all changes of its inputs, and therefore those of a transform, too. So the transforms are run
before any gate or container is registered, and a digest of their changes becomes part of the container's revision.
"""

import asyncio
import copy
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from functools import cached_property
from typing import Any

import pulumi
from pydantic.alias_generators import to_camel

from topologies.docker.containers.revision import transforms_in
from topologies.errors import ToolkitError
from topologies.plan.endpoints import planned_endpoints
from topologies.plan.nodes import PlannedNode
from topologies.provision.preflight.transformed_inputs import changed_inputs, digest_of, has_arrived, refused_changes
from topologies.provision.preflight.update import refuse
from topologies.provision.pulumi_errors import as_pulumi_errors
from topologies.provision.resources.ignored_inputs import replacing_inputs
from topologies.provision.resources.running_program import is_mocked, running_home
from topologies.provision.resources.topology_args import TopologyArgs
from topologies.provision.resources.transform_chain import TransformChain, as_engine_inputs
from topologies.stack.endpoint_entry import EndpointEntry
from topologies.stack.kept import CONVERGENCE_TYPE
from topologies.stack.pulumi_cli.state_file import SECRET, revealed
from topologies.stack.state_resources import Resource, resources_in


@dataclass(frozen=True)
class DeclaredContainer:
    """`inputs` returns its arguments as new plain values. `staying` is its inspection, if it stays as far as the spec goes."""

    inputs: Callable[[], dict[str, Any]]
    staying: Mapping[str, Any] | None


@dataclass(frozen=True)
class Outcome:
    """What the transforms do. Containers are known by the names of their resources."""

    digests: Mapping[str, str] = field(default_factory=dict)
    outdated: Collection[str] = ()
    """The containers that only a transform replaces."""
    inputs: Sequence[str] = ()
    """The names of the inputs that are changed on any container."""


class Transforms:
    """The transforms of one stack. `outcome` resolves after the component has declared its containers."""

    def __init__(self, component: pulumi.Resource, args: TopologyArgs) -> None:
        self._component = component
        self._args = args
        self._chain = TransformChain(component, self._restore_options)
        self._containers: dict[str, DeclaredContainer] = {}
        self._outdated: set[str] = set()
        self._is_declared = asyncio.Event()
        self.outcome: pulumi.Output[Outcome] = pulumi.Output.from_input(self._announced())

    @staticmethod
    def of(component: pulumi.Resource | None) -> "Transforms":
        transforms = getattr(component, "_transforms", None)
        if not isinstance(transforms, Transforms):
            raise TypeError("the parent of a container must be the component of its stack")
        return transforms

    @contextmanager
    def declaring(self, opts: pulumi.ResourceOptions) -> Iterator[pulumi.ResourceOptions]:
        """Yield options for the component, with which its children wait for the `outcome`: a refusal must change nothing."""
        no_resources: pulumi.Output[Any] = self.outcome.apply(lambda _outcome: [])

        def delay(child: pulumi.ResourceTransformationArgs) -> pulumi.ResourceTransformationResult | None:
            if child.resource is self._component or child.opts.depends_on not in (None, []):
                return None
            delayed = copy.copy(child.opts)
            delayed.depends_on = no_resources
            return pulumi.ResourceTransformationResult(child.props, delayed)

        own = copy.copy(opts)
        own.transformations = [delay, *(own.transformations or ())]
        try:
            yield own
        finally:
            self._is_declared.set()

    def add(self, name: str, container: DeclaredContainer) -> pulumi.Output[str]:
        """Return the digest of what the transforms change on this container."""
        self._containers[name] = container
        return self.outcome.apply(lambda outcome: outcome.digests.get(name, ""))

    async def _announced(self) -> Outcome:
        outcome = await self._decide()
        plan = self._args.plan
        with as_pulumi_errors():
            self._args.announce(self._args, self._outdated_containers(*plan.nodes, *planned_endpoints(plan)))
        return outcome

    def _outdated_containers(self, *planned: PlannedNode | EndpointEntry) -> list[str]:
        return [entry.container for entry in planned if self._args.plan.resource_name(entry.name) in self._outdated]

    async def _decide(self) -> Outcome:
        await self._is_declared.wait()  # a transformation that calls an invoke lets the event loop run earlier
        await self._component.urn.future()
        if is_mocked():  # mocks run no `transforms`, and have no containers to replace
            return Outcome()
        edited = {name: self._chain.after_transformations(name, found.inputs()) for name, found in self._containers.items()}
        has_transformations = any(edited[name] != found.inputs() for name, found in self._containers.items())
        had_transforms = self._former_inputs or any(transforms_in(found.staying) for found in self._containers.values())
        if not (has_transformations or had_transforms or self._chain.has_engine_transforms):
            return Outcome()
        await self._chain.append_last_transform()
        with as_pulumi_errors():
            return await self._compare(edited)

    async def _compare(self, edited: Mapping[str, Mapping[str, Any]]) -> Outcome:
        """Raises ToolkitError if a transform changes what it must not, or if the nodes cannot be replaced."""
        plan = self._args.plan
        digests: dict[str, str] = {}
        names: set[str] = set()
        for name, container in self._containers.items():
            declared = await as_engine_inputs(container.inputs())
            transformed = await self._chain.after_transforms(name, edited[name])
            changes = changed_inputs(declared, transformed)
            refuse(plan.stack, *(f"a transform cannot apply to {name}: {why}" for why in refused_changes(declared, changes)))
            digests[name] = digest_of(changes)
            names.update(changes)
            if container.staying and not self._is_current(container.staying, transformed, changes):
                self._outdated.add(name)
        if nodes := self._outdated_containers(*plan.nodes):
            self._args.check_replacement(nodes)
        return Outcome(digests, self._outdated, sorted(names))

    def _is_current(self, inspection: Mapping[str, Any], transformed: Mapping[str, Any], changes: Mapping[str, Any]) -> bool:
        if recorded := transforms_in(inspection):
            return recorded == digest_of(changes)
        names = {*changes, *self._former_inputs}  # releases up to 0.8 applied transforms to new containers, without a digest
        return has_arrived(transformed, self._stored_inputs(inspection["Id"], names), names)

    @cached_property
    def _former_inputs(self) -> Sequence[str]:
        """`Outcome.inputs` of the last update."""
        for resource in self._args.deployed:
            inventory = resource["outputs"].get("inventory", {}) if resource["type"] == CONVERGENCE_TYPE else {}
            if inventory.get("stack") == self._args.plan.stack:
                return list(inventory.get("transformed", ()))
        return ()

    def _stored_inputs(self, container_id: str, names: Collection[str]) -> Mapping[str, Any]:
        stored = _inputs_of(self._args.deployed, container_id)
        if any(SECRET in str(stored.get(name)) for name in names):
            with suppress(ToolkitError):  # without the passphrase the values differ, and the container is replaced once
                return dict(revealed(_inputs_of(resources_in(running_home().state), container_id)))
        return stored

    def _restore_options(self, name: str, opts: pulumi.ResourceOptions) -> None:
        """Set the options by which only our decision replaces a container, whatever a transform has made of them."""
        opts.delete_before_replace = True
        opts.retain_on_delete = None
        container = self._containers.get(name)
        if container is None:  # the carrier, which never runs
            return
        replacing = {to_camel(argument) for argument in replacing_inputs()}
        ignored = set(opts.ignore_changes or ()) - replacing
        if container.staying and name not in self._outdated:
            ignored |= replacing
        opts.ignore_changes = sorted(ignored)
        opts.replace_on_changes = None
        opts.replacement_trigger = None


def _inputs_of(resources: Sequence[Resource], container_id: str) -> Mapping[str, Any]:
    """An inline program can read only the outputs, which repeat the inputs."""
    for resource in resources:
        outputs = resource.get("outputs") or {}
        if outputs.get("id") == container_id:
            return dict(resource.get("inputs") or outputs)
    return {}
