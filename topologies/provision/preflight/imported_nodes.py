"""Finds the containers that Pulumi has not created, and those of them that must be replaced. Pure.

A tool that re-creates a container copies its labels. So the revision of such a container proves nothing about its settings.
"""

import dataclasses
from collections.abc import Collection, Iterable, Iterator, Mapping
from typing import Any

from topologies.docker.containers.container_comparison import SET_BACK, declared_container, live_container
from topologies.docker.containers.revision import IMPORTED, REVISION_LABEL
from topologies.docker.engine.engine_state import EngineState, stack_of
from topologies.plan import outputs
from topologies.plan.config_files import DATA
from topologies.plan.nodes import TEMPORARY_REPLICA, Plan
from topologies.stack.inventory import Inventory
from topologies.stack.state_resources import Resource

RECORDED_TYPES = ("docker:index/container:Container", "docker:index/volume:Volume")
NO_REASON_TO_REPLACE = ("state", "image", *SET_BACK)
"""What `up` corrects in place, or compares for every container."""


@dataclasses.dataclass(frozen=True)
class RecordedObjects:
    """What Pulumi's state has of a stack: the `names` and `ids` of containers and volumes, and the `imported` ids.

    Pulumi does not remove the `retained` ones. Up to release 0.8, containers inherited `retain_on_delete`.
    """

    names: frozenset[str] = frozenset()
    ids: frozenset[str] = frozenset()
    imported: frozenset[str] = frozenset()
    retained: frozenset[str] = frozenset()

    @classmethod
    def of(cls, resources: Collection[Resource], stack: str) -> "RecordedObjects":
        docker_objects = [resource.get("outputs") or {} for resource in resources if resource["type"] in RECORDED_TYPES]
        own = [found for found in docker_objects if stack_of(_labels(found)) == stack]
        return cls(
            names=frozenset(found["name"] for found in own),
            ids=frozenset(found["id"] for found in own),
            imported=frozenset(found["id"] for found in own if _labels(found).get(REVISION_LABEL) == IMPORTED),
            retained=frozenset(resource["outputs"].get("name") for resource in resources if _is_retained(resource)),
        )

    def lacks(self, inspection: Mapping[str, Any]) -> bool:
        """Whether a container is yet to be imported. A state without the stack tells nothing about its containers."""
        is_temporary = TEMPORARY_REPLICA in inspection["Config"]["Labels"]
        return bool(self.ids) and not is_temporary and inspection["Id"] not in self.ids

    def is_from_outside(self, inspection: Mapping[str, Any]) -> bool:
        return self.lacks(inspection) or inspection["Id"] in self.imported


def _is_retained(resource: Resource) -> bool:
    return resource["type"] in RECORDED_TYPES and bool(resource.get("retainOnDelete"))


def _labels(docker_object: Mapping[str, Any]) -> dict[str, str]:
    labels = docker_object.get("labels")
    if not isinstance(labels, list):  # a user's own container may have secret labels
        return {}
    return {label["label"]: label["value"] for label in labels if "label" in label}


def with_edited_nodes(host: EngineState, plan: Plan, recorded: RecordedObjects) -> EngineState:
    """Add the nodes that were created outside Pulumi with settings that `drift` reports, and only a new container can correct."""
    edited = set()
    for node in plan.on_host(host.docker_host).nodes:
        inspection = host.inspections.get(node.container)
        if inspection and recorded.is_from_outside(inspection) and _differs(plan, node.name, inspection):
            edited.add(node.container)
    return dataclasses.replace(host, edited=frozenset(edited))


def _differs(plan: Plan, node: str, inspection: Mapping[str, Any]) -> bool:
    inventory = Inventory.model_validate(outputs.inventory(plan, "", ""))
    declared = declared_container(inventory, inventory.node(node))
    live = live_container(inspection)
    return any(live[fact] != wanted for fact, wanted in declared.items() if fact not in NO_REASON_TO_REPLACE)


def unknown_containers(hosts: Iterable[EngineState], recorded: RecordedObjects) -> Iterator[str]:
    """The names of the running containers that are yet to be imported."""
    for host in hosts:
        for name, inspection in sorted(host.inspections.items()):
            if inspection["State"]["Running"] and recorded.lacks(inspection):
                yield name


def nodes_with_other_storage(hosts: Iterable[EngineState], plan: Plan) -> Iterator[str]:
    """The data nodes that were re-created without their volume, so that their data is not where a new container would look."""
    for host in hosts:
        for node in plan.data_nodes:
            if node.container in host.edited:
                mounts = host.inspections[node.container]["Mounts"]
                if not any(mount["Destination"] == DATA and mount.get("Name") == node.volume for mount in mounts):
                    yield node.name
