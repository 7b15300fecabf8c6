"""Which pause and which loss docs/guarantees.md allows for an accident or a command. Pure."""

from math import inf

from tests.explore.dimensions import OF_NETWORK, PASSING
from tests.explore.history import Allowed, Recovered, Returned
from tests.explore.scenario import Accident
from topologies.drills.judge.objectives import objectives_of, policy_of
from topologies.spec.default_objectives import OTHERS_SECONDS
from topologies.spec.failover_time import FaultKind
from topologies.stack.inventory import Inventory

RETURN_SECONDS = 5
"""Writes resume this long after the network has returned."""
ROWS: dict[str, tuple[FaultKind, FaultKind]] = {
    "stop": ("stop", "stop"),
    "crash": ("restart", "power-loss"),
    **dict.fromkeys(("kill", "wipe", "remove", "roll-back"), ("crash", "power-loss")),
    **dict.fromkeys(("blackout", "power-cut"), ("power-loss", "power-loss")),
    **dict.fromkeys(("hang", "slow-command"), ("hang", "hang")),
    **dict.fromkeys(("cut", "deafen", "mute", "unplug"), ("partition", "partition")),
    **dict.fromkeys(("lag", "cut-replication"), ("slow", "slow")),
    **dict.fromkeys(("fill-disk", "fill-memory"), ("disk", "disk")),
    "freeze-disk": ("disk", "hang"),
}
"""The rows of the guarantees for the pause and for the loss, when an accident hits a primary. A killed node may be back before
a failover, so its loss is that of a node which loads its own files."""


def pause_of(inventory: Inventory, kind: FaultKind) -> float:
    limit = objectives_of(inventory).unavailable[kind]
    return policy_of(inventory).failover(kind).with_slack if limit == "bound" else inf if limit == "any" else limit


def loss_of(inventory: Inventory, kind: FaultKind) -> float:
    budget = objectives_of(inventory).lost[kind]
    return inf if budget == "any" else budget


def for_accident(accident: Accident, inventory: Inventory, at: int, *, is_alone: bool, is_exposed: bool) -> Allowed:
    """The guarantees are for one fault at a time, and for a primary whose replicas keep up.

    An accident `is_alone` if nothing else troubles the stack, and `is_exposed` if some writes have no other current copy.
    """
    for_pause, for_loss = ROWS[accident.kind]
    pause, lost = pause_of(inventory, for_pause), loss_of(inventory, for_loss)
    takes_more = accident.kind in ("blackout", "power-cut", "unplug")
    if accident.target in ("replica", "standby") and not takes_more:
        pause, lost = OTHERS_SECONDS if policy_of(inventory).writes_without(1) else inf, 0
    elif accident.kind == "blackout" or accident.target not in ("primary", "replica"):
        pause = inf
        if accident.kind in OF_NETWORK and accident.target in ("side", "shard"):
            lost = loss_of(inventory, "split")
    until = Returned if accident.kind in PASSING and not is_exposed else Recovered
    return Allowed(str(accident), at, until, pause if is_alone else inf, inf if is_exposed else lost)


def for_return(accidents: list[Accident], at: int) -> Allowed:
    is_promised = all(accident.kind in OF_NETWORK for accident in accidents)
    return Allowed("the return", at, Recovered, RETURN_SECONDS if is_promised else inf, 0)
