"""Docker before 28 lets the host's network segment reach its containers, also behind ports on loopback (moby#45610).

The host forwards no packet with a TTL of 1, so no other machine can complete a connection to a server that answers with it. Nodes
and endpoints talk only within their network, and get that TTL for the whole container (ONE_HOP in `plan/nodes.py`). Agents also
call other machines, and get it for their listening socket alone (`util/one_hop.py`).
"""

from collections.abc import Mapping
from typing import Any

FIRST_CLOSED_VERSION = 28


def forwards_from_neighbours(info: Mapping[str, Any]) -> bool:
    """Whether the engine with this `docker info` does. Containers of Docker Desktop and rootless Docker are behind a proxy."""
    is_podman = "BuildahVersion" in info
    is_behind_proxy = info.get("OperatingSystem") == "Docker Desktop" or "name=rootless" in (info.get("SecurityOptions") or ())
    major = info["ServerVersion"].partition(".")[0]
    return not (is_podman or is_behind_proxy) and major.isdigit() and int(major) < FIRST_CLOSED_VERSION
