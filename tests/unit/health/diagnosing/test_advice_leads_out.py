"""Follows the advice of the diagnosis through generated states of every topology."""

import contextlib
import copy
import random
from collections import Counter

import pytest

from tests.unit.health.simulated_stack import Refusal, SimulatedShards, SimulatedStack, Violation
from tests.unit.observations import inventory_of
from topologies.health.diagnosing import causes, copies, diagnosis
from topologies.health.diagnosing.diagnosis import diagnose
from topologies.health.diagnosing.problem_types import StackState
from topologies.operations import switchover
from topologies.remedies import Remedy

STATES = 2000
MOST_COMMANDS = 5
SNAPSHOTS = {"persistence": {"policy": "rdb"}}
INVENTORIES = (
    inventory_of("standalone"),
    *(inventory_of("replication", replicas=count, **policy) for count in (1, 2) for policy in ({}, SNAPSHOTS)),
    *(inventory_of("sentinel", replicas=count, **policy) for count in (1, 2, 2) for policy in ({}, SNAPSHOTS)),
    inventory_of("cluster", shards=3, replicas=1),
    inventory_of("cluster", shards=3, replicas=2),
)
HOSTS = {name: {"docker": f"ssh://{name}", "address": f"192.0.2.{number}"} for number, name in enumerate("abc", start=1)}
ON_HOSTS, IN_FOLDER = {"hosts": HOSTS, "tls": "required"}, {"data": {"folder": "/mnt/redis"}}
WITH_SETTINGS = (
    inventory_of("standalone", **IN_FOLDER),
    *(
        inventory_of(topology, replicas=1, **settings)
        for topology in ("replication", "sentinel", "cluster")
        for settings in (ON_HOSTS, IN_FOLDER, ON_HOSTS | IN_FOLDER)
    ),
)
"""Stacks on which commands have further reasons to refuse."""
STATES_WITH_SETTINGS = 500


def strike(stack: SimulatedStack, chance: random.Random) -> str:
    """One accident; returns its description."""
    names = stack.shards[chance.choice(list(stack.shards))]
    name = chance.choice([*names, *filter(stack.serves, names)])
    node, everything = stack.nodes[name], [*stack.nodes, *stack.sentinels]
    kind = chance.choice(("stop", "restart", "remove", "wipe", "power", "power", "sentinels", "fill", "cut", "block", "rival"))
    for victim in {"power": everything, "sentinels": stack.sentinels, "stop": [name], "restart": [name]}.get(kind, ()):
        stack.stop(victim)
    if kind in ("remove", "wipe") or (kind == "power" and chance.random() < 0.7):
        for victim in names if chance.random() < 0.15 else [name]:
            stack.remove(victim)
    if kind == "sentinels" and chance.random() < 0.3:
        for victim in list(stack.sentinels):
            stack.remove(victim)
    returning = {"restart": [name], "wipe": [name], "power": [one for one in everything if chance.random() < 0.7]}.get(kind, [])
    for victim in returning:
        stack.start(victim)
    node.is_full |= kind == "fill" and node.has_volume
    node.is_cut |= kind == "cut" and stack.is_linked(name)
    node.is_blocked |= kind == "block" and node.runs
    if kind == "rival" and stack.inventory.topology == "replication" and stack.is_linked(name):
        node.follows = None
    return f"{kind} {name} {returning}"


def generate(seed: int) -> tuple[SimulatedStack, list[str]]:
    chance = random.Random(seed)  # noqa: S311
    inventory = INVENTORIES[seed % len(INVENTORIES)]
    stack, story = (SimulatedShards if inventory.cluster else SimulatedStack)(inventory, chance), [inventory.topology]
    for _ in range(chance.randint(1, 4)):
        stack.write()
        story.append(strike(stack, chance))
        if chance.random() < 0.7:
            stack.settle()
    stack.replicate()
    return stack, story


def generate_with_settings(seed: int) -> tuple[SimulatedStack, list[str]]:
    """A stack that needs a restore, or has lost a node, while a host or a disk may be missing too."""
    chance = random.Random(seed)  # noqa: S311
    inventory = WITH_SETTINGS[seed % len(WITH_SETTINGS)]
    stack = (SimulatedShards if inventory.cluster else SimulatedStack)(inventory, chance)
    stack.write()
    names = stack.shards[chance.choice(list(stack.shards))]
    kind = chance.choice(("lost shard", "lost node", "closed", "closed and stopped"))
    story = [f"{inventory.topology}: {kind} {names}"]
    for name in {"lost shard": names, "lost node": names[-1:]}.get(kind, ()):
        stack.remove(name)
        stack.has_leftovers = bool(inventory.declared.data.folder)
    for name, node in stack.nodes.items() if "closed" in kind else ():
        stack.has_backup = node.is_closed = True
        if "stopped" in kind:
            stack.stop(name)
    if inventory.is_on_hosts and chance.random() < 0.6:
        stack.lose_host(chance.choice(inventory.docker_hosts))
    name = chance.choice(list(stack.nodes))
    is_visible = stack.nodes[name].has_volume and inventory.node(name).docker_host not in stack.hosts_away
    if inventory.declared.data.folder and is_visible and chance.random() < 0.3:
        stack.stop(name)
        stack.unmounted.add(name)
    return stack, [*story, f"away: {stack.hosts_away}, unmounted: {stack.unmounted}"]


def has_lossless_way(stack: SimulatedStack) -> bool:
    """Whether `up` alone would bring back a healthy stack, with room on every disk."""
    trial = copy.deepcopy(stack, {id(stack.inventory): stack.inventory})
    if sum(map(trial.serves, trial.nodes)) > len(trial.shards):
        return False  # `up` would not choose
    with contextlib.suppress(Refusal, Violation):
        trial.up()
        return diagnose(trial.facts()).state is StackState.OK
    return False


def follow_advice(stack: SimulatedStack, story: list[str]) -> list[Remedy]:
    """A user who runs the first command of each diagnosis.

    `up` may end with a refusal if it has brought a copy back, which shows the next cause.
    """
    followed, seen = [], set()
    while (found := diagnose(stack.facts())).state is not StackState.OK:
        if not found.advice:
            raise Violation(f"no advice for {found.line}")
        advice = found.advice[0]
        story.append(f"{found.line} -> {advice}")
        if (found.reasons, advice) in seen or advice in followed[-1:]:
            raise Violation("the advice repeats itself")
        if len(followed) == MOST_COMMANDS:
            raise Violation("the way is too long")
        if advice.gives_up and has_lossless_way(stack):
            raise Violation("data is given up needlessly")
        was_unknown = any(node.has_volume and not node.runs for node in stack.nodes.values())
        served = sum(map(stack.serves, stack.nodes))
        try:
            stack.obey(advice)
        except Refusal as refusal:
            if not (advice.remedy is Remedy.UP and (was_unknown or advice.first or sum(map(stack.serves, stack.nodes)) > served)):
                raise Violation(f"the advised command refuses: {refusal}") from None
        followed.append(advice)
        seen.add((found.reasons, advice))
    if not stack.accepts_writes():
        raise Violation("the stack is ok, and refuses writes")
    return [advice.remedy for advice in followed]


def search(generate=generate, states=STATES) -> Counter[Remedy]:
    followed = Counter()
    for seed in range(states):
        stack, story = generate(seed)
        try:
            followed.update(follow_advice(stack, story))
        except Violation as violation:
            raise Violation("\n".join((f"seed {seed}: {violation}", *story))) from None
    return followed


def test_the_advice_leads_to_a_healthy_stack_and_loses_as_little_as_possible():
    followed = search()
    kinds = (Remedy.UP, Remedy.UP_WITH_LOSS, Remedy.TAKEOVER, Remedy.REBUILD, Remedy.CLI)
    assert min(followed[kind] for kind in kinds) >= 10, followed


def test_the_advice_knows_what_hosts_and_data_folders_need():
    followed = search(generate_with_settings, STATES_WITH_SETTINGS)
    assert min(followed[kind] for kind in (Remedy.UP, Remedy.UP_WITH_LOSS, Remedy.RESTORE, Remedy.REBUILD)) >= 10, followed


def test_it_notices_advice_that_ignores_these_settings(monkeypatch):
    monkeypatch.setattr(diagnosis, "with_first_steps", lambda advice, *_: advice)
    with pytest.raises(Violation):
        search(generate_with_settings, STATES_WITH_SETTINGS)


def test_it_notices_a_ranking_by_the_number_of_keys(monkeypatch):
    monkeypatch.setattr(
        copies, "_copy_of", lambda node: copies.Copy(node, "", 0 if node.is_stale else node.replication.offset, 0)
    )
    with pytest.raises(Violation, match="although a node has"):
        search()


def test_it_notices_a_takeover_that_waits_for_absent_sentinels(monkeypatch):
    for module in (causes, switchover):
        monkeypatch.setattr(module, "require_promoter", lambda *_: None)
    monkeypatch.setattr(switchover, "sentinels_that_know", lambda *_: ["sentinel-1"])
    with pytest.raises(Violation, match="waits for sentinels"):
        search()
