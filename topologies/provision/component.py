"""Redis topologies as components for any Pulumi program. Their arguments are the fields of a spec, see docs/guide/spec.md."""

import hashlib
import re
from collections.abc import Collection, Iterable, Mapping
from dataclasses import replace
from functools import partial
from typing import Any, Unpack
from weakref import WeakKeyDictionary

import pulumi
import pulumi_docker as docker

from topologies.errors import InvalidInput
from topologies.plan.nodes import Plan
from topologies.provision.preflight.survey import Instance
from topologies.provision.program import prepare_spec, require_this_engine
from topologies.provision.pulumi_errors import as_pulumi_errors
from topologies.provision.resources.as_deployed import spec_as_deployed
from topologies.provision.resources.component_options import limiting_inheritance, require_supported
from topologies.provision.resources.continuity import with_continuity
from topologies.provision.resources.mocked import mocked_args, with_mocked_outputs
from topologies.provision.resources.own_passwords import Arguments, own_password_inputs
from topologies.provision.resources.owner import lasting_owner
from topologies.provision.resources.renaming import DeployedComponent, deployed_components, unless_replacing, with_former_urn
from topologies.provision.resources.running_program import deployed_resources, is_mocked, running_settings
from topologies.provision.resources.topology import Topology
from topologies.provision.resources.topology_args import TopologyArgs
from topologies.spec.arguments import (
    ClusterTopologyArgs,
    PasswordSourceArgs,
    ReplicationTopologyArgs,
    SentinelTopologyArgs,
    StandaloneTopologyArgs,
)
from topologies.spec.fields.stack import Spec
from topologies.spec.load import spec_from_data
from topologies.spec.overrides import describe_overrides
from topologies.spec.spellings import standard_spelling
from topologies.spec.yaml_reader import YamlDocument
from topologies.stack.consent import has_consent
from topologies.stack.deployed_spec import describe_edits, edited_fields, own_changes
from topologies.stack.program_project import overrides_key, parse_overrides, tell_spec
from topologies.stack.stack_config import PROJECT

LONGEST_NAME = 40
DIGEST_LENGTH = 6

Passwords = Mapping[str, PasswordSourceArgs | pulumi.Input[str]]
"""Own passwords by user: where to read each one, as in a spec, or the password itself, usually as a secret `Output`."""

_runs: WeakKeyDictionary[Any, dict[str, Plan]] = WeakKeyDictionary()
"""The plans of each run of a program, by its root resource. With the Automation API, one process runs a program many times."""


class _Declared(Topology):
    """A topology that a program declares by its arguments. `stack` is the name in commands, and part of the containers' names."""

    stack: str

    def __init__(
        self, topology: str, name: str, fields: Mapping[str, Any], passwords: Passwords, opts: pulumi.ResourceOptions | None
    ) -> None:
        opts = opts or pulumi.ResourceOptions()
        with as_pulumi_errors():
            require_supported(name, opts)
            self.stack = stack_name(pulumi.get_project(), pulumi.get_stack(), name)
            sources, arguments = split_passwords(name, passwords)
            data = {"topology": topology, **plain(name, {**fields, "passwords": sources or None})}
            overrides = parse_overrides(running_settings(PROJECT).get(overrides_key(self.stack)), self.stack)
            spec = spec_from_data(data, f"{topology.capitalize()}({name!r})", self.stack, overrides)
            if overrides:
                pulumi.log.info(describe_overrides(self.stack, overrides, YamlDocument(standard_spelling(data))))
            # Stacks that are created together must not take the same addresses.
            others = tuple(plan for stack, plan in _declared().items() if stack != self.stack)
            if is_mocked():
                args = mocked_args(spec, self.stack, f"{name}-", others)
                opts = with_mocked_outputs(opts, args.plan, arguments)
            else:
                args = _prepare(self.stack, name, spec, arguments, others)
        _declared()[self.stack] = args.plan
        opts = _keeping_data(self.stack, name, opts, deployed_components(args.deployed))
        with limiting_inheritance(self, opts) as own_opts:
            super().__init__(name, args, own_opts)
        provider = None if args.plan.spec.hosts or is_mocked() else self.get_provider("docker:index/container:Container")
        if isinstance(provider, docker.Provider):
            provider.host.apply(lambda address: require_engine_of_provider(address, name))


def _prepare(stack: str, name: str, spec: Spec, passwords: Arguments, others: tuple[Plan, ...]) -> TopologyArgs:
    """Plan the stack of a component to fit Pulumi's state and the Docker hosts. Raises ToolkitError."""
    tell_spec(stack, spec)
    deployed = spec_as_deployed(stack)
    if deployed and (edits := edited_fields(deployed, spec)):
        pulumi.log.warn(describe_edits(stack, edits))
    own_passwords = own_password_inputs(stack, deployed or spec, passwords)
    resources = deployed_resources()
    with lasting_owner(stack, f"{pulumi.get_organization()}/{pulumi.get_project()}/{pulumi.get_stack()}/{name}") as owner:
        instance = Instance(stack, owner, f"{name}-", others, resources)
        args = with_continuity(prepare_spec(deployed or spec, instance, is_deployed=deployed is not None))
    return replace(args, passwords=own_passwords)


def _keeping_data(
    stack: str, name: str, opts: pulumi.ResourceOptions, deployed: Mapping[str, DeployedComponent]
) -> pulumi.ResourceOptions:
    """Add the options that keep a component from replacing a stack with data; see `renaming.py`."""
    former = deployed.get(name)
    if former:
        opts = with_former_urn(opts, former)
    is_new = not (former and former.is_complete)
    applies_edits = own_changes(stack) is None  # other commands than `up` neither create nor remove a stack
    if is_new and applies_edits:
        opts = unless_replacing(opts, stack, partial(_undeclared, deployed, _declared()))
    return opts


def _declared() -> dict[str, Plan]:
    """The plans that the running program has declared so far, by stack."""
    return _runs.setdefault(pulumi.runtime.get_root_resource(), {})


def _undeclared(components: Iterable[str], declared: Collection[str]) -> dict[str, str]:
    """Those of the components whose stack is neither declared nor given up, by stack."""
    stacks = {stack_name(pulumi.get_project(), pulumi.get_stack(), component): component for component in components}
    return {stack: component for stack, component in stacks.items() if stack not in declared and not has_consent(stack)}


class Standalone(_Declared):
    """One node."""

    def __init__(
        self,
        name: str,
        opts: pulumi.ResourceOptions | None = None,
        *,
        passwords: Passwords | None = None,
        **spec: Unpack[StandaloneTopologyArgs],
    ) -> None:
        super().__init__("standalone", name, spec, passwords or {}, opts)


class Replication(_Declared):
    """A primary and its replicas, without automatic failover; a switchover promotes a replica."""

    def __init__(
        self,
        name: str,
        opts: pulumi.ResourceOptions | None = None,
        *,
        passwords: Passwords | None = None,
        **spec: Unpack[ReplicationTopologyArgs],
    ) -> None:
        super().__init__("replication", name, spec, passwords or {}, opts)


class Sentinel(_Declared):
    """A primary and its replicas, with automatic failover by sentinels."""

    def __init__(
        self,
        name: str,
        opts: pulumi.ResourceOptions | None = None,
        *,
        passwords: Passwords | None = None,
        **spec: Unpack[SentinelTopologyArgs],
    ) -> None:
        super().__init__("sentinel", name, spec, passwords or {}, opts)


class Cluster(_Declared):
    """Shards that share 16,384 slots, each a primary and its replicas, with automatic failover."""

    def __init__(
        self,
        name: str,
        opts: pulumi.ResourceOptions | None = None,
        *,
        passwords: Passwords | None = None,
        **spec: Unpack[ClusterTopologyArgs],
    ) -> None:
        super().__init__("cluster", name, spec, passwords or {}, opts)


def require_engine_of_provider(address: str | None, name: str) -> None:
    """Fail the program if a docker.Provider in `opts` targets a different engine than the environment does."""
    with as_pulumi_errors():
        require_this_engine(address, f"the host of the docker.Provider for {name}")


def stack_name(project: str, pulumi_stack: str, name: str) -> str:
    """The name of a component's Docker objects: shop-dev-cache. A sanitized or shortened name gets a digest to stay unique."""
    full = f"{project}-{pulumi_stack}-{name}"
    plain_name = re.sub(r"[^a-z0-9]+", "-", full.lower()).strip("-")
    if plain_name == full and len(full) <= LONGEST_NAME:
        return full
    digest = hashlib.sha256(full.encode()).hexdigest()[:DIGEST_LENGTH]
    return f"{plain_name[: LONGEST_NAME - DIGEST_LENGTH - 1].rstrip('-')}-{digest}".lstrip("-")


def split_passwords(name: str, passwords: Passwords) -> tuple[dict[str, Any], Arguments]:
    """The section `passwords` of the spec, and the passwords that were given directly, which a spec must not hold."""
    if not isinstance(passwords, Mapping):
        raise InvalidInput(f'passwords of {name} must be a mapping by user; write passwords={{"app": PASSWORD}}')
    arguments = {user: value for user, value in passwords.items() if value is not None and not isinstance(value, Mapping)}
    return {user: {"argument": True} if user in arguments else value for user, value in passwords.items()}, arguments


def plain(name: str, fields: Mapping[str, Any]) -> dict[str, Any]:
    """Arguments without those that are None, which mean the default. Raises InvalidInput for an output of another resource."""

    def check(path: str, value: Any) -> Any:
        if isinstance(value, pulumi.Output):
            raise InvalidInput(
                f"{path} of {name} is an output, but nodes are planned before any resource exists; give a plain value, for "
                "example from pulumi.Config"
            )
        if isinstance(value, Mapping):
            return {key: check(f"{path}.{key}", item) for key, item in value.items()}
        return [check(path, item) for item in value] if isinstance(value, list | tuple) else value

    return {key: check(key, value) for key, value in fields.items() if value is not None}
