"""The Docker engine with the backup agent of a stack on several hosts: that of the machine where `up` was run first.

Everybody with access to the Pulumi backend can run `up`, and the engine of each machine has the same address. A second agent
would write to the archive of the first one, and each would remove what the other has stored.
"""

from collections.abc import Collection, Mapping

from topologies.docker.engine.docker_client import docker_client
from topologies.remedies import Message, Remedy, advised
from topologies.spec.host_names import LOCAL_HOST


def this_engine() -> dict[str, str]:
    """The engine of this environment, as Pulumi's state names it. Raises Unreachable.

    Engines have the same id on machines that were made from one image, and on the same machine.
    """
    info = docker_client(LOCAL_HOST).info()
    return {"id": str(info["ID"]), "machine": str(info["Name"]), "folder": str(info["DockerRootDir"])}


def agent_elsewhere(
    stack: str, noted: Mapping[str, str] | None, present: Mapping[str, str] | None, forgotten: Collection[str]
) -> Message | None:
    """Why `present` is not the engine to run `up` or `down` with, when the agent was `noted` on another one. Pure."""
    if not noted or not present or noted == present or LOCAL_HOST in forgotten:
        return None
    return advised(
        f"the backup agent of stack {stack} runs on the machine {noted['machine']}, and a second one would damage what it has "
        "stored. Run this command there",
        Remedy.FORGET_HOST(stack, LOCAL_HOST, when="if that machine is lost for good"),
    )
