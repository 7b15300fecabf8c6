"""Runs a program's transforms on a container before that container is registered.

Pulumi has no function for this, so this module uses private parts of its SDK, and no other module does. The older
`transformations` run in the program. The engine runs `transforms` when it gets a registration: those of the resource, of its
parents, and at last those of the stack. We add one more to the stack, and send a trial registration which that one rejects.
"""

import asyncio
from collections.abc import Callable, Mapping
from typing import Any

import pulumi
import pulumi_docker as docker
from pulumi.runtime import rpc, settings
from pulumi.runtime._callbacks import _CallbackServicer
from pulumi.runtime.proto import resource_pb2

from topologies.errors import InvalidInput
from topologies.provision.lifecycle.deployed_objects import CONTAINER_TYPE
from topologies.provision.resources.ignored_inputs import all_inputs


class _TrialEnded(Exception):
    """Makes the engine drop a trial registration."""


class TransformChain:
    """The transforms of the containers below `parent`. `finish` edits the options of each one after all transforms have run."""

    def __init__(self, parent: pulumi.Resource, finish: Callable[[str, pulumi.ResourceOptions], None]) -> None:
        self._parent = parent
        self._finish = finish
        self._trials: dict[str, Mapping[str, Any] | None] = {}

    @property
    def has_engine_transforms(self) -> bool:
        """Whether the program may have any. Call it after the parent is registered."""
        return any(servicer._transforms for servicer in _CallbackServicer._servicers)

    def after_transformations(self, name: str, inputs: Mapping[str, Any]) -> Mapping[str, Any]:
        """The arguments of a `docker.Container` after the older `transformations`, which may edit them in place."""
        props: Any = _with_unset(inputs)
        opts = pulumi.ResourceOptions(parent=self._parent)
        resource = docker.Container.__new__(docker.Container)  # Pulumi, too, passes one that is not initialized yet
        for transformation in self._parent._transformations:
            result = transformation(pulumi.ResourceTransformationArgs(resource, CONTAINER_TYPE, name, props, opts))
            if result is not None:
                props, opts = result.props, result.opts
        return {key: value for key, value in props.items() if value is not None}

    async def append_last_transform(self) -> None:
        """`register_resource_transform` would wait for all resources so far, and some of them may wait for this component."""
        callbacks = await settings._get_callbacks()
        if callbacks is not None:
            callbacks.register_stack_transform(self._last_transform)

    async def after_transforms(self, name: str, inputs: Mapping[str, Any]) -> dict[str, Any]:
        """The inputs as the provider would get them, with secrets in the clear. Call `append_last_transform` first."""
        request = resource_pb2.RegisterResourceRequest(
            type=CONTAINER_TYPE,
            name=name,
            parent=await self._parent.urn.future() or "",
            custom=True,
            object=await _serialized(inputs),
            acceptSecrets=True,
        )
        monitor: Any = settings.get_monitor()
        self._trials[name] = None
        try:
            await asyncio.to_thread(monitor.RegisterResource, request)
        except Exception as error:  # gRPC's, which does not tell our rejection from other failures
            if self._trials[name] is None:
                raise InvalidInput(f"a transform of the program fails on {name}: {_details(error)}") from None
        return await _revealed(self._trials.pop(name) or {})

    async def _last_transform(self, args: pulumi.ResourceTransformArgs) -> pulumi.ResourceTransformResult | None:
        if args.type_ != CONTAINER_TYPE or args.opts.parent is None:
            return None
        if await args.opts.parent.urn.future() != await self._parent.urn.future():
            return None
        if args.name in self._trials:
            self._trials[args.name] = args.props
            raise _TrialEnded
        self._finish(args.name, args.opts)
        return pulumi.ResourceTransformResult(args.props, args.opts)


async def as_engine_inputs(inputs: Mapping[str, Any]) -> dict[str, Any]:
    """The arguments of a `docker.Container` as plain data, with the names that the engine uses."""
    return await _revealed(rpc.deserialize_properties(await _serialized(inputs)))


async def _serialized(inputs: Mapping[str, Any]) -> Any:
    return await rpc.serialize_properties(inputs, {}, typ=docker.ContainerArgs)


def _with_unset(inputs: Mapping[str, Any]) -> dict[str, Any]:
    return {**dict.fromkeys(all_inputs(docker.ContainerArgs)), **inputs}


async def _revealed(inputs: Mapping[str, Any]) -> dict[str, Any]:
    return {name: await _plain(value) for name, value in inputs.items()}


async def _plain(value: Any) -> Any:
    """The engine sends a secret wrapped or as an Output, at any depth. An Output that is still unknown stays as it is."""
    value = rpc.unwrap_rpc_secret(value)
    if isinstance(value, pulumi.Output) and await value.is_known():
        return await _plain(await value.future())
    if isinstance(value, Mapping):
        return await _revealed(value)
    if isinstance(value, list):
        return [await _plain(entry) for entry in value]
    return value


def _details(error: Exception) -> str:
    details = getattr(error, "details", None)
    return str(details() if details else error)
