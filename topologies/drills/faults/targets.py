"""Chooses the targets of a fault from words such as `primary`, `shard`, `primary of shard 2` or `majority of voters`."""

import random
import re
from collections import Counter
from collections.abc import Callable, Mapping
from dataclasses import dataclass

from topologies.errors import UsageError
from topologies.stack.inventory import Inventory, NodeEntry

GROUPS = ("primaries", "replicas", "sentinels", "voters", "nodes")


@dataclass(frozen=True)
class Roles:
    """Who is primary of which shard now. The nodes of the inventory must be in the shards in which they are now."""

    inventory: Inventory
    primaries: Mapping[int, str]

    def group(self, name: str) -> list[NodeEntry]:
        """All nodes of a group, in the order of the inventory; voters are those who elect a new primary."""
        if name == "voters":
            name = "sentinels" if self.inventory.sentinels else "primaries"
        if name == "sentinels":
            return list(self.inventory.sentinels)
        if name == "nodes":
            return list(self.inventory.nodes)
        primaries = set(self.primaries.values())
        return [node for node in self.inventory.data_nodes if (node.name in primaries) == (name == "primaries")]

    def in_shard(self, role: str, shard: int) -> list[NodeEntry]:
        """The `primary`, or every `replica`, of one shard."""
        is_primary = role == "primary"
        nodes = [node for node in self.inventory.data_nodes if node.shard == shard]
        return [node for node in nodes if (node.name == self.primaries.get(shard)) == is_primary]


def _any_member(roles: Roles, chance: random.Random, role: str) -> list[NodeEntry]:
    shard = chance.choice(sorted(roles.primaries)) if roles.primaries else 1
    candidates = roles.in_shard(role, shard)
    return [chance.choice(candidates)] if candidates else []


def _member_of_shard(roles: Roles, _chance: random.Random, role: str, shard: str) -> list[NodeEntry]:
    return roles.in_shard(role, int(shard))[:1]


def _whole_shard(roles: Roles, chance: random.Random) -> list[NodeEntry]:
    number = chance.choice(roles.inventory.shards)
    return [node for node in roles.inventory.data_nodes if node.shard == number]


def _whole_host(roles: Roles, chance: random.Random) -> list[NodeEntry]:
    """All nodes on a Docker host that has a primary."""
    host = chance.choice(sorted({node.docker_host for node in roles.group("primaries")}))
    return [node for node in roles.inventory.nodes if node.docker_host == host]


def _whole_zone(roles: Roles, chance: random.Random) -> list[NodeEntry]:
    """All nodes in a zone that has a primary; one with several hosts comes first."""
    zones = roles.inventory.zones
    wide = {zone for zone, hosts in Counter(zones.values()).items() if hosts > 1}
    with_primary = {zones[node.docker_host] for node in roles.group("primaries")}
    zone = chance.choice(sorted(wide & with_primary or with_primary))
    return [node for node in roles.inventory.nodes if zones[node.docker_host] == zone]


def _whole_group(roles: Roles, _chance: random.Random, group: str) -> list[NodeEntry]:
    return roles.group("nodes" if group == "all" else group)


def _part_of_group(roles: Roles, chance: random.Random, part: str, group: str) -> list[NodeEntry]:
    nodes = roles.group(group)
    majority = len(nodes) // 2 + 1
    count = {"one": 1, "minority": len(nodes) - majority, "majority": majority, "all": len(nodes)}[part]
    return chance.sample(nodes, min(count, len(nodes)))


_ANY_GROUP = "|".join(GROUPS)
TARGETS: dict[str, Callable[..., list[NodeEntry]]] = {
    "(primary|replica)": _any_member,
    "(primary|replica) of shard ([0-9]+)": _member_of_shard,
    "shard": _whole_shard,
    "host": _whole_host,
    "zone": _whole_zone,
    f"(all|{_ANY_GROUP})": _whole_group,
    f"(one|minority|majority|all) of ({_ANY_GROUP})": _part_of_group,
}
"""What a target may be, as a pattern, and the function that chooses the nodes; it gets the words in brackets."""
TARGET_WORDS = ", ".join(TARGETS).replace("([0-9]+)", "N")


def is_target(target: str) -> bool:
    return any(re.fullmatch(pattern, _plain(target)) for pattern in TARGETS)


def may_take_whole_shard(target: str) -> bool:
    """Whether a target can mean a primary together with all its replicas."""
    words = _plain(target)
    return words in ("all", "nodes", "shard") or (words.endswith(" of nodes") and words != "one of nodes")


def _plain(target: str) -> str:
    return " ".join(target.replace("-", " ").split())


def choose_targets(target: str, roles: Roles, chance: random.Random) -> tuple[NodeEntry, ...]:
    """The nodes that `target` means now; `chance` decides where it leaves a choice. Raises UsageError."""
    text = _plain(target)
    for pattern, choose in TARGETS.items():
        if match := re.fullmatch(pattern, text):
            if nodes := choose(roles, chance, *match.groups()):
                return tuple(nodes)
            raise UsageError(f"stack {roles.inventory.stack} has no {text}")
    raise UsageError(f"{target!r} is no target; use {TARGET_WORDS}")
