"""Ends the containers of a throwaway stack when their owner dies, even by kill -9.

The owner keeps the carrier's stdin open. The kernel closes it when the owner ends, the carrier notes that on the configuration
volume, and all other containers watch that note (`lease.sh`). There is no heartbeat, so a process that is paused in a debugger
keeps its stack. No container gets the Docker socket.
"""

from collections.abc import Iterator, Mapping
from contextlib import closing, contextmanager
from dataclasses import replace
from pathlib import Path
from typing import Any

from topologies.docker.containers.container import ROOT, TEMPORARY, ContainerDescription, Mount, create_container
from topologies.plan.config_files import CONFIG
from topologies.plan.nodes import CLIENT_IMAGE, Plan

SCRIPT = Path(__file__).with_name("lease.sh")
COMMAND = ("sh", f"{CONFIG}/{SCRIPT.name}")


def lease_files() -> dict[str, str]:
    """What the lease needs on the configuration volume."""
    return {SCRIPT.name: SCRIPT.read_text(encoding="utf-8")}


def leased(description: ContainerDescription) -> ContainerDescription:
    """The same container, ending with the lease. It must mount the configuration volume."""
    restart = "no" if description.restart == "no" else "on-failure"
    return replace(description, command=[*COMMAND, "run", *description.command], restart=restart)


def create_carrier(client: Any, plan: Plan) -> None:
    carrier = ContainerDescription(
        image=plan.image,
        command=[*COMMAND, "hold"],
        labels=plan.carrier_labels,
        name=plan.carrier,
        user=ROOT,  # owns the volume
        mounts=[Mount(plan.config_volume, CONFIG, writable=True)],
        open_stdin=True,
    )
    create_container(client, carrier)


def create_lone_carrier(client: Any, labels: Mapping[str, str]) -> str:
    """Create a carrier that no container watches, and return its id. It only shows other processes whether its owner lives."""
    command = ["sh", "-c", SCRIPT.read_text(encoding="utf-8"), f"{TEMPORARY}/{SCRIPT.name}", "hold"]
    carrier = ContainerDescription(image=CLIENT_IMAGE, command=command, labels=labels, open_stdin=True)
    return str(create_container(client, carrier).id)


def is_carrier(listed: Mapping[str, Any]) -> bool:
    """Whether an object in a list of the Docker API is a container that holds a lease, or has held one."""
    return str(listed.get("Command", "")).endswith(f"{SCRIPT.name} hold")


@contextmanager
def hold_lease(client: Any, carrier: str) -> Iterator[None]:
    """Start the carrier and keep its stdin open."""
    connection = client.api.attach_socket(carrier, params={"stdin": 1, "stream": 1})
    with closing(getattr(connection, "_response", connection)):  # docker's response owns the socket
        client.api.start(carrier)
        yield
