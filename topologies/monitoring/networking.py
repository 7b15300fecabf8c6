"""Which network the monitoring container uses, and how it reaches the machine that it runs on.

Normally it is on Docker's default bridge, joins the network of each stack and publishes one port. Only the machine's own network
leads to its loopback address and has its routes, so that is used where a stack needs it and the engine has it.
"""

import json
import re
from collections.abc import Iterable, Mapping
from enum import StrEnum
from typing import Any

from topologies.monitoring.image import ELSEWHERE

MACHINE = "host.docker.internal"
VARIABLE = "MONITORING_NETWORKING"
"""Tells the agent the container's `Networking`."""
ADDRESSED = ("receivers", "heartbeat", "backups")
"""Parts of a registration that may name the machine's loopback address."""
_LOOPBACK = re.compile(r'(//(?:[^/@"]*@)?|"(?=[^"/]*:\d+"))(?:localhost|127(?:\.\d+){3}|\[::1\])(?=[:/?"])', re.IGNORECASE)
"""The host of a URL, or of `host:port`, in JSON."""


class Networking(StrEnum):
    BRIDGE = "bridge"
    HOST = "host"
    GATEWAY = "gateway"
    """As BRIDGE, with MACHINE in place of the loopback address."""


def choose(stacks: Iterable[Mapping[str, Any]], engine: Mapping[str, Any]) -> Networking:
    """The networking for these registrations on an engine, given by its `docker info`."""
    if not any(stack.get(ELSEWHERE) or through_gateway(stack) != stack for stack in stacks):
        return Networking.BRIDGE
    return Networking.HOST if has_host_network(engine) else Networking.GATEWAY


def has_host_network(engine: Mapping[str, Any]) -> bool:
    """Whether a container can use the user's own network: not on Docker Desktop, or in a user namespace."""
    options = {option.partition(",")[0] for option in engine.get("SecurityOptions") or ()}
    return "Docker Desktop" not in engine.get("OperatingSystem", "") and not options & {"name=rootless", "name=userns"}


def through_gateway(stack: Mapping[str, Any]) -> dict[str, Any]:
    """A registration with MACHINE in place of the loopback address."""
    parts = {name: stack[name] for name in ADDRESSED if name in stack}
    return {**stack, **json.loads(_LOOPBACK.sub(rf"\1{MACHINE}", json.dumps(parts)))}
