"""The configuration files of a stack, on a volume that its nodes mount read-only. They keep running while files change."""

import hashlib
import json
from collections.abc import Mapping, Sequence
from functools import partial
from typing import Any

import pulumi
import pulumi_docker as docker
from pulumi.dynamic import Resource

from topologies.docker.containers.container import IMAGE_VOLUME
from topologies.plan.config_files import CONFIG, shared_files
from topologies.plan.nodes import Plan
from topologies.providers import FilesProvider
from topologies.provision.resources.docker_hosts import HostResources, delayed, label_args


class Files(Resource, module="redis", name="Files"):
    """The files on the volume.

    The Docker provider could upload them through a container, too. It does that one by one, which takes longer than starting the
    nodes.
    """

    def __init__(self, name: str, props: dict[str, Any], opts: pulumi.ResourceOptions) -> None:
        # An output that is no input is not stored, and stays unknown if Pulumi skips this resource. `delayed` needs one.
        super().__init__(FilesProvider(), name, {**props, "written": None}, opts)


def config_files(
    plan: Plan,
    docker_host: str,
    host: HostResources,
    files: pulumi.Output[dict[str, str]],
    parent: pulumi.Resource,
    guards: Sequence[pulumi.Resource] = (),
    inventory: pulumi.Output[dict[str, Any]] | None = None,
) -> Files:
    """The shared scripts and `files`, on a volume of a Docker host. The carrier waits for `guards`.

    The planned `inventory` is only stored. No node starts before this resource exists, so commands find every node by it, even
    if the update fails before the stack has outputs.
    """
    complete: pulumi.Output[dict[str, str]] = pulumi.Output.secret(files.apply(lambda known: shared_files() | known))
    props: dict[str, Any] = {
        "stack": plan.stack,
        "volume": host.config.name,
        "image": host.state.images[plan.image],
        "files": complete,
        "digest": complete.apply(digest),
        "carrier": _carrier(plan, docker_host, host, parent, guards).id,
        **({} if inventory is None else {"inventory_json": inventory.apply(partial(json.dumps, sort_keys=True))}),
    }
    engine = {"engine": plan.spec.hosts[docker_host].docker} if docker_host in plan.spec.hosts else {}
    opts = pulumi.ResourceOptions(parent=parent, hide_diffs=["inventory_json"])
    return Files(plan.shared_resource_name("files", docker_host), {**props, **engine}, opts)


def _carrier(
    plan: Plan, docker_host: str, host: HostResources, parent: pulumi.Resource, guards: Sequence[pulumi.Resource]
) -> docker.Container:
    """A container that is never started. It holds the volume, and its labels record this update's target for the next `up`."""
    return docker.Container(
        plan.shared_resource_name("carrier", docker_host),
        name=delayed(guards, plan.carrier),
        image=host.state.images[plan.image],
        entrypoints=["true"],
        start=False,
        must_run=False,
        network_mode="none",
        tmpfs={IMAGE_VOLUME: "size=1m"},  # instead of an anonymous volume; no reason to replace a carrier without it
        labels=label_args(plan.carrier_labels),
        volumes=[docker.ContainerVolumeArgs(volume_name=host.config.name, container_path=CONFIG)],
        opts=pulumi.ResourceOptions(
            parent=parent,
            provider=host.provider,
            depends_on=[host.image],
            delete_before_replace=True,
            ignore_changes=["tmpfs", "logOpts", "ulimits"],
        ),
    )


def digest(files: Mapping[str, str]) -> str:
    """A digest of all files. It does not leak the secrets in them, which are random."""
    return hashlib.sha256(json.dumps(files, sort_keys=True).encode()).hexdigest()
