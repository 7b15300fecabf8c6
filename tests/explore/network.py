"""Cuts links between containers, with rules in their own network namespaces.

Packets are dropped at their receiver, as behind a dead switch, so the sender notices nothing. Clients reach all nodes.
"""

import subprocess
from collections.abc import Collection, Iterator, Mapping
from itertools import permutations

from tests.live.harness import engine
from topologies.drills.faults.network import CHAIN_IN, drop_rules
from topologies.stack.inventory import Inventory


def links(kind: str, inventory: Inventory, victims: Collection[str]) -> Iterator[tuple[str, str]]:
    """The address of each sender whose packets do not arrive, with the container of the receiver. Pure."""
    members = inventory.data_nodes if kind == "cut-replication" else (*inventory.nodes, *inventory.endpoints)
    is_everything = len(victims) == len(inventory.nodes)
    for sender, receiver in permutations(members, 2):
        sends, receives = sender.container in victims, receiver.container in victims
        if kind == "cut-replication" and sender.shard != receiver.shard:
            continue
        if is_everything or (sends and not receives and kind != "deafen") or (receives and not sends and kind != "mute"):
            yield sender.address, receiver.container


def drop(senders: Mapping[str, Collection[str]]) -> None:
    """Let each container drop the packets from its senders, and from no others."""
    running = {entry["Names"][0].lstrip("/") for entry in engine().api.containers()}
    for container in running & senders.keys():
        pid = engine().api.inspect_container(container)["State"]["Pid"]
        rules = drop_rules(senders[container], "in") if senders[container] else f"*filter\n:{CHAIN_IN} - [0:0]\nCOMMIT"
        command = ["nsenter", "--net", "--target", str(pid), "iptables-restore", "--noflush"]
        done = subprocess.run(command, input=f"{rules}\n", text=True, capture_output=True, check=False)
        has_ended = engine().api.inspect_container(container)["State"]["Pid"] != pid if done.returncode else False
        assert not done.returncode or has_ended or not pid, f"the rules of {container} were refused: {done.stderr}"
