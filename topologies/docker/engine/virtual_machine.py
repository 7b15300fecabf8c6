"""Tells a Docker engine in a virtual machine, as on most laptops, from one on this machine itself."""

import os
import sys
from collections.abc import Mapping
from typing import Any

from topologies.docker.engine.docker_client import address_of, is_local
from topologies.docker.engine.location import engine_info, is_engine_remote
from topologies.spec.host_names import LOCAL_HOST


def shares_this_machine(info: Mapping[str, Any]) -> bool:
    """Whether the engine with this `docker info` has our kernel and our files."""
    if info.get("KernelVersion") != os.uname().release:
        return False
    try:
        os.stat(info.get("DockerRootDir") or "")  # noqa: PTH116 - an empty path must not be the current folder
    except OSError as error:
        return isinstance(error, PermissionError)
    return True


def runs_in_vm(host: str = LOCAL_HOST) -> bool:
    """Whether an engine has a socket on this machine, but its own files and network. A silent one is judged by the system."""
    address = address_of(host)
    if not is_local(address):
        return False
    info = engine_info(address)
    return not shares_this_machine(info) if info else sys.platform != "linux"


def is_surely_in_vm(host: str = LOCAL_HOST) -> bool:
    """Like `runs_in_vm`, for advice. From a job's container, an engine on the same machine looks as if it ran in one."""
    return runs_in_vm(host) and not is_engine_remote()


def hides_containers() -> bool:
    """Whether programs on this machine reach the containers of its engine only through published ports."""
    if is_engine_remote():
        return True
    address = address_of()
    return is_local(address) and (runs_in_vm() or "name=rootless" in (engine_info(address).get("SecurityOptions") or ()))
