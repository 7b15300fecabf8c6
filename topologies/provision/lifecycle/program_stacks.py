"""Finds the stacks that a user's own Pulumi program has made, also when they are down."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from topologies.docker.engine.docker_client import docker_client, is_without_engine
from topologies.plan.nodes import LABEL_PREFIX
from topologies.provision.lifecycle.recovery import VOLUME_TYPE
from topologies.provision.preflight.same_machines import PROVIDER_TYPE
from topologies.spec.host_names import LOCAL_HOST
from topologies.stack import kept
from topologies.stack.ownership import owner_id
from topologies.stack.program_state import COMPONENT_TYPE
from topologies.stack.pulumi_cli.pulumi_stack import PulumiStack

HOST_PROVIDER_TYPE = f"{COMPONENT_TYPE}${PROVIDER_TYPE}"
"""Marks the URN of a host's provider; a stack without `hosts` uses that of the program."""
STACK_LABEL, OWNER_LABEL = f"{LABEL_PREFIX}.stack", f"{LABEL_PREFIX}.owner"


@dataclass(frozen=True)
class Created:
    """A program's stacks with their owner ids, and the engines (addresses or LOCAL_HOST) that may hold their objects."""

    owners: Mapping[str, str]
    engines: Sequence[str]


def created_in_state(exported: Mapping[str, Any]) -> Created:
    """Find the stacks in a state by their volume labels, so that those of a failed update are included."""
    owners, engines = {}, set()
    for resource in (exported.get("deployment") or {}).get("resources") or ():
        kind, inputs = resource.get("type"), resource.get("inputs") or {}
        if kind == VOLUME_TYPE:
            labels = {one["label"]: one["value"] for one in inputs.get("labels") or ()}
            if stack := labels.get(STACK_LABEL):
                owners[stack] = labels[OWNER_LABEL]
                if HOST_PROVIDER_TYPE not in resource.get("provider", ""):
                    engines.add(LOCAL_HOST)
        elif kind == PROVIDER_TYPE and HOST_PROVIDER_TYPE in resource["urn"]:
            engines.add(inputs["host"])
    return Created(owners, sorted(engines))


def created_by_program(home: PulumiStack, exported: Mapping[str, Any]) -> Created:
    """Find a program's stacks: those in the state, and those that are down with kept data."""
    up, down = created_in_state(exported), kept.read_records(home)
    owners = {**{record.stack: record.owner for record in down}, **up.owners}
    engines = {*up.engines, *(engine for record in down for engine in record.engines)}
    return Created(owners, sorted(engines)) if owners else without_record(home)


def without_record(home: PulumiStack) -> Created:
    """Find stacks that an earlier release took down, by matching the owner labels of volumes on the selected engine."""
    if is_without_engine():
        return Created({}, [])
    program, url = home.run("stack", "--show-name", "--fully-qualify-stack-names").strip(), home.workspace.backend_url
    volumes = docker_client(LOCAL_HOST).api.volumes(filters={"label": [STACK_LABEL, OWNER_LABEL]}).get("Volumes") or ()
    found = {(volume["Labels"][STACK_LABEL], volume["Labels"][OWNER_LABEL]) for volume in volumes}
    owners = {
        stack: owner for stack, owner in found if any(owner_id(f"{program}/{name}", url) == owner for name in _components(stack))
    }
    return Created(owners, [LOCAL_HOST] if owners else [])


def _components(stack: str) -> Iterator[str]:
    """Yield possible component names for a stack: every suffix of its name, with and without a trailing digest."""
    words = stack.split("-")
    for start in range(len(words)):
        for separator in "-_":
            yield separator.join(words[start:])
            yield separator.join(words[start:-1])
