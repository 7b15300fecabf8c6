"""Prints the address of the live page, which shows every stack that has `monitoring: {}`."""

from topologies.commands._command import JsonOption, print_json
from topologies.errors import Unreachable
from topologies.hosts.docker_client import address_of, is_local
from topologies.monitoring.image import CONTAINER, PAGE_ADDRESS
from topologies.monitoring.shared_container import ask, page_directions, watched_stacks


def main(as_json: JsonOption = False) -> None:
    """Print the address of the live page."""
    stacks = watched_stacks()
    if not stacks:
        raise Unreachable("no stack is monitored; write `monitoring: {}` into a spec, then run `redis-topologies up --stack …`")
    if is_local(address_of()) and not ask("/-/ready"):
        raise Unreachable(f"monitoring does not answer; `docker logs {CONTAINER}` says why")
    if as_json:
        print_json({"url": PAGE_ADDRESS, "stacks": list(stacks)})
        return
    print(page_directions())
