"""One network, and a volume and a container per node. PLAN names a JSON file with their settings, see `bench/run.py`."""

import json
import os
from pathlib import Path

import pulumi_docker as docker

plan = json.loads(Path(os.environ["PLAN"]).read_text())
label, _, value = plan["label"].partition("=")

network = docker.Network(
    "network",
    name=plan["network"],
    ipam_configs=[docker.NetworkIpamConfigArgs(subnet=plan["subnet"])],
    labels=[docker.NetworkLabelArgs(label=label, value=value)],
)
image = docker.RemoteImage("image", name=plan["image"], keep_locally=True)
for node in plan["nodes"]:
    volume = docker.Volume(f"{node['name']}-data", name=node["volume"], labels=[docker.VolumeLabelArgs(label=label, value=value)])
    docker.Container(
        node["name"],
        name=node["container"],
        image=image.image_id,
        command=node["command"],
        user=plan["user"],
        labels=[docker.ContainerLabelArgs(label=label, value=value)],
        volumes=[docker.ContainerVolumeArgs(volume_name=volume.name, container_path="/data")],
        networks_advanced=[docker.ContainerNetworksAdvancedArgs(name=network.name, ipv4_address=node["address"])],
        ports=[docker.ContainerPortArgs(internal=node["port"], external=node["host_port"], ip="127.0.0.1")],
    )

if os.environ.get("WITH_DYNAMIC_RESOURCE"):
    from nothing import Dynamic, Nothing, import_libraries  # type: ignore[import-not-found]

    import_libraries("PROGRAM_IMPORTS")
    Dynamic(Nothing(), "nothing", {})
