"""A twin: a temporary stack with the same spec, whose nodes keep their data on small test disks.

Drills that cut the power or fill a disk run there, because they would harm whatever else is on the disk of the user's
stack. A test disk is an ext4 file system in a file. Docker mounts it through a loop device, as the data volume of a node.
"""

import json
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace
from typing import Any

from docker.errors import DockerException

from topologies.docker.containers import owned_objects
from topologies.docker.containers.container import (
    ROOT,
    ContainerDescription,
    ContainerFailed,
    Mount,
    run_container,
    start_container,
)
from topologies.docker.engine.docker_client import docker_client
from topologies.drills.faults.containers import HELPER_IMAGE
from topologies.drills.faults.disk import AGENT
from topologies.errors import CheckFailed, Undetermined
from topologies.plan.nodes import Plan
from topologies.spec.host_names import LOCAL_HOST
from topologies.stack.inventory import Inventory
from topologies.throwaway.isolation import copied_spec
from topologies.throwaway.removal import remove_abandoned
from topologies.throwaway.stack import ThrowawayStack, throwaway_stack
from topologies.util.progress import Report
from topologies.util.waiting import Deadline

PURPOSE = "twin"
READY_SECONDS = 30.0
IMAGES = "/disks"
DEVICE_RULES = ("b 7:* rwm", "c 10:237 rwm")
"""Loop devices and their control, and no other device of the machine."""
MOUNT_OPTIONS = "barrier=0"
"""A sync may end in the memory of the Docker host, whose power nobody cuts. So other file systems do not slow the test disk
down."""


@contextmanager
def twin_of(inventory: Inventory, megabytes: int, report_progress: Report) -> Iterator[ThrowawayStack]:
    """A twin whose data nodes have test disks of this size. It is removed afterwards, whatever happens.

    Raises Undetermined if this Docker host cannot mount test disks, or if an earlier twin cannot be removed.
    """
    stack = inventory.stack

    def create_volumes(plan: Plan) -> None:
        try:
            create_disks(docker_client(LOCAL_HOST), stack, [node.volume for node in plan.data_nodes], megabytes)
        except (DockerException, ContainerFailed) as error:
            raise Undetermined(f"not run: this Docker host cannot mount test disks: {str(error)[-300:]}") from None

    try:
        remove_abandoned_twins(stack)
    except CheckFailed as error:
        raise Undetermined("not run: ", error) from None
    spec = copied_spec(inventory.spec, inventory.engine)
    with throwaway_stack(spec, PURPOSE, stack, report_progress, create_volumes) as twin:
        yield twin


def remove_abandoned_twins(stack: str) -> list[str]:
    return remove_abandoned(docker_client(LOCAL_HOST), PURPOSE, stack)


def create_disks(client: Any, stack: str, volumes: list[str], megabytes: int) -> None:
    """The kernel removes the disks with the container that holds them."""
    labels = owned_objects.labels(PURPOSE, stack)
    holder = ContainerDescription(
        image=HELPER_IMAGE,
        command=["python3", "-c", AGENT.read_text(encoding="utf-8"), "hold", str(len(volumes)), str(megabytes)],
        labels=labels,
        user=ROOT,
        capabilities=["SYS_ADMIN", "MKNOD", "DAC_OVERRIDE"],
        device_rules=DEVICE_RULES,
        mounts=[Mount(None, IMAGES, writable=True)],
        memory_mib=None,  # the disks' page cache counts against it
    )
    for volume, device in zip(volumes, _wait_for_devices(start_container(client, holder)), strict=True):
        mount = {"type": "ext4", "device": device, "o": MOUNT_OPTIONS}
        client.volumes.create(volume, driver="local", driver_opts=mount, labels=labels)
    # Docker prepares a volume for the user of a container only if it is empty.
    disks = {f"{IMAGES}/{number}": volume for number, volume in enumerate(volumes)}
    empty = ["rmdir", *(f"{folder}/lost+found" for folder in disks)]
    mounts = [Mount(volume, folder, writable=True) for folder, volume in disks.items()]
    run_container(client, replace(holder, command=empty, mounts=mounts, capabilities=(), device_rules=()))


def _wait_for_devices(holder: Any) -> list[str]:
    deadline = Deadline("the test disks", READY_SECONDS)
    while not (output := holder.logs(stdout=True, stderr=False).decode()).endswith("\n"):
        holder.reload()
        if holder.status == "exited" or not deadline.pause():
            reason = holder.logs(stdout=False, stderr=True).decode(errors="replace").strip().splitlines()
            raise Undetermined(f"not run: no test disks can be created: {reason[-1] if reason else 'no answer'}")
    devices: list[str] = json.loads(output)
    return devices
