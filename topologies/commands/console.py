"""Prints the address of the live page, which shows every stack that has `monitoring: {}`."""

from topologies.commands._command import JsonOption, NameOption
from topologies.commands._output import print_json
from topologies.errors import Unreachable
from topologies.remedies import Blank, Remedy
lazy from topologies.docker.engine.docker_client import address_of, is_local
lazy from topologies.monitoring.image import CONTAINER, PAGE_ADDRESS
lazy from topologies.monitoring.shared_container import ask, page_directions, watched_stacks


def main(stack: NameOption = None, as_json: JsonOption = False) -> None:
    """Print the address of the live page."""
    stacks = watched_stacks()
    if not stacks:
        raise Unreachable("no stack is monitored", Remedy.UP(None, Blank("FILE"), first="write `monitoring: {}` into a spec"))
    if stack is not None and stack not in stacks:
        raise Unreachable(
            f"stack {stack} is not monitored; the page shows {', '.join(stacks)}",
            Remedy.UP(stack, first="write `monitoring: {}` into its spec"),
        )
    if is_local(address_of()) and not ask("/-/ready"):
        raise Unreachable("monitoring does not answer", Remedy.DOCKER_LOGS(None, CONTAINER))
    if as_json:
        print_json({"url": PAGE_ADDRESS, "stacks": list(stacks)})
        return
    print(page_directions())
