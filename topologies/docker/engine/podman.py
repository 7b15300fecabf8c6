"""Translates answers of Podman's Docker socket into what Docker would have said, so that no other module knows the difference.

Where the compatible API leaves something out, it is taken from Podman's own API (`libpod`) on the same socket. Pure.
"""

from collections.abc import Mapping
from ipaddress import IPv4Address, summarize_address_range
from typing import Any

HEADER = "Libpod-Api-Version"
BRIDGE_NAME = "com.docker.network.bridge.name"
IMPLIED_REGISTRIES = ("localhost/", "docker.io/library/", "docker.io/")
EXEC_FORGOTTEN = "no exec session with ID"
KILLED_EXEC = {"Running": False, "ExitCode": 137}
"""Podman forgets a process whose container has ended. Docker remembers that it was killed."""


def with_short_tags(image: dict[str, Any]) -> dict[str, Any]:
    """Podman puts a registry before every name. Both spellings name the image."""
    tags = image.get("RepoTags") or []
    short = [next((tag.removeprefix(prefix) for prefix in IMPLIED_REGISTRIES if tag.startswith(prefix)), tag) for tag in tags]
    return {**image, "RepoTags": list(dict.fromkeys([*short, *tags]))}


def as_docker_container(container: dict[str, Any], libpod: Mapping[str, Any]) -> dict[str, Any]:
    host, log = container["HostConfig"], libpod["HostConfig"]["LogConfig"]
    host["CapDrop"], host["CapAdd"] = ["ALL"], [name.removeprefix("CAP_") for name in libpod["BoundingCaps"] or ()]
    host["Ulimits"] = [{**limit, "Name": limit["Name"].removeprefix("RLIMIT_").lower()} for limit in host.get("Ulimits") or ()]
    if log["Size"].endswith("MB"):  # it truncates its one file
        host["LogConfig"]["Config"] = {"max-size": f"{round(float(log['Size'].removesuffix('MB')))}m", "max-file": "1"}
    for network in (container["NetworkSettings"]["Networks"] or {}).values():
        network["IPAMConfig"] = network.get("IPAMConfig") or {"IPv4Address": network["IPAddress"]}
    return container


def as_docker_network(network: dict[str, Any], libpod: Mapping[str, Any]) -> dict[str, Any]:
    network["Options"] = {**(network.get("Options") or {}), BRIDGE_NAME: libpod.get("network_interface", "")}
    leases = {subnet["subnet"]: subnet["lease_range"] for subnet in libpod.get("subnets", ()) if "lease_range" in subnet}
    for config in network["IPAM"].get("Config") or ():
        if (lease := leases.get(config["Subnet"])) and ":" not in config["Subnet"]:
            # Podman leaves out the first address of the range that it was given.
            ranges = list(summarize_address_range(IPv4Address(lease["start_ip"]) - 1, IPv4Address(lease["end_ip"])))
            config.setdefault("IPRange", str(ranges[0]) if len(ranges) == 1 else None)
    return network
