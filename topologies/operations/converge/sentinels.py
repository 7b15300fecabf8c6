"""Decides what sentinels watch, and with which settings, from what each of them reports. Pure.

A sentinel writes its own file, so it gets its settings by commands. It learns the primary only after the replicas are connected:
it reads the list of replicas at once then, and later only every 10 s.
"""

from topologies.health.diagnosing.replication_problems import sentinel_view_problems, stale_voters
from topologies.health.observing.observation import NodeState, Observation, SentinelView
from topologies.operations.converge.actions import Action, Addresses, Decision, Overdue, PasswordOf, Wait, Word, decision
from topologies.stack.inventory import Inventory, NodeEntry, SentinelSettings

PARALLEL_SYNCS = 1
"""Replicas that copy from a new primary at the same time; the others go on serving reads."""
FOLLOW_SECONDS = 15.0
"""Within this time after a failover every sentinel knows the new primary (hello messages every 2 s, some are lost)."""

BLIND_SECONDS = 5.0
"""Within this time and down-after every sentinel notices that a primary answers again."""

VOTE_SECONDS = 5.0
"""Within this time a sentinel drops stale votes (topologies/node/stale_votes.sh), unless it ignores that script's hellos."""


def decide_sentinels(
    observation: Observation, inventory: Inventory, primary: str, overdue: Overdue = frozenset(), gone: Addresses = frozenset()
) -> Decision:
    """The next steps until every sentinel watches `primary` with the declared settings and sees all other nodes.

    `gone` are addresses of nodes that have left the stack; they are forgotten even while they answer.
    """
    settings = inventory.sentinel
    if settings is None:
        return decision()
    target = inventory.node(primary)
    states = [observation.of(entry.name) for entry in inventory.sentinels]
    waits = [Wait("nodes", f"{state.name} to answer: {state.problem}") for state in states if not state.reachable]
    actions: list[Action] = []
    for state in states:
        view = state.sentinel
        if view is None:
            continue
        actions += _stop_other_services(state.name, view)
        if view.watched is None:
            actions.append(Action(state.name, _monitor(settings, target), f"{state.name} watches {primary}"))
        elif (view.watched.address, view.watched.port) != (target.address, target.port):
            wait = _wait_to_follow(state.name, view, primary, inventory, overdue)
            if wait:
                waits.append(wait)
            else:
                commands = (("SENTINEL", "REMOVE", settings.service), *_monitor(settings, target))
                actions.append(Action(state.name, commands, f"{state.name} watches {primary} instead of {view.watched.address}"))
        else:
            waiting = _wait_to_see_primary(state.name, view, settings, observation.of(primary))
            waits += waiting
            actions += _restore_settings(state.name, view, settings, any(wait.key in overdue for wait in waiting))
            if stale_voters(view, inventory):
                waits.append(_wait_to_drop_votes(state.name))
    if not actions:
        actions += _reset_one(states, inventory, overdue, gone)
    for state in states:
        problems = list(sentinel_view_problems(state.name, state.sentinel, inventory, (primary,))) if state.sentinel else []
        if problems:
            waits.append(Wait("sentinel views", f"the sentinels to see all nodes: {problems[0]}"))
    return decision(actions, waits)


def _monitor(settings: SentinelSettings, target: NodeEntry) -> tuple[tuple[Word, ...], ...]:
    return ("SENTINEL", "MONITOR", settings.service, target.address, target.port, settings.quorum), _set(settings)


def _set(settings: SentinelSettings) -> tuple[Word, ...]:
    """All settings in one command, so that a sentinel never connects with half of them."""
    declared: list[Word] = []
    for name, value in _declared(settings).items():
        declared += [name, value]
    return ("SENTINEL", "SET", settings.service, *declared, "auth-user", "sentinel", "auth-pass", PasswordOf("sentinel"))


def _wait_to_see_primary(name: str, view: SentinelView, settings: SentinelSettings, primary: NodeState) -> list[Wait]:
    """The wait for a sentinel to see a primary that answers us."""
    if view.watched is None or not view.watched.is_down or not primary.reachable:
        return []
    patience = settings.down_after_ms / 1000 + BLIND_SECONDS
    return [Wait(f"{name} sees {primary.name}", f"{name} to see {primary.name}, which answers", patience)]


def _restore_settings(name: str, view: SentinelView, settings: SentinelSettings, is_overdue: bool) -> list[Action]:
    """The declared settings where they differ, and the password of a sentinel that does not see the primary for too long."""
    if _settings(view) != _declared(settings):
        return [Action(name, (_set(settings),), f"{name} gets its declared settings")]
    text = f"{name} gets its password again, because it sees a primary as down that answers"
    return [Action(name, (_set(settings),), text, again_after_seconds=60)] if is_overdue else []


def _declared(settings: SentinelSettings) -> dict[str, int]:
    return {
        "quorum": settings.quorum,
        "down-after-milliseconds": settings.down_after_ms,
        "failover-timeout": settings.failover_timeout_ms,
        "parallel-syncs": PARALLEL_SYNCS,
    }


def _settings(view: SentinelView) -> dict[str, int]:
    """The same settings as the sentinel reports them."""
    names = ("quorum", "down-after-milliseconds", "failover-timeout", "parallel-syncs")
    return {name: view.watched.number(name) if view.watched else 0 for name in names}


def _wait_to_follow(name: str, view: SentinelView, primary: str, inventory: Inventory, overdue: Overdue) -> Wait | None:
    """The wait for a sentinel to learn of a failover by itself; None when that took too long, or it watches a stranger."""
    if view.watched is None or inventory.at(view.watched.address) is None:
        return None
    patience = FOLLOW_SECONDS + (inventory.sentinel.down_after_ms / 1000 if inventory.sentinel else 0)
    wait = Wait(f"{name} follows", f"{name} to hear that {primary} is primary", patience)
    return None if wait.key in overdue else wait


def _stop_other_services(name: str, view: SentinelView) -> list[Action]:
    """Sentinels watch one service; another name is left from before the service was renamed."""
    return [
        Action(name, (("SENTINEL", "REMOVE", service),), f"{name} stops watching {service}") for service in view.other_services
    ]


def _wait_to_drop_votes(name: str) -> Wait:
    return Wait(f"{name} drops votes", f"{name} to drop the votes of an earlier outage", VOTE_SECONDS)


def _reset_one(states: list[NodeState], inventory: Inventory, overdue: Overdue, gone: Addresses) -> list[Action]:
    """Reset a sentinel that counts nodes which have left, or stale votes.

    It knows no other node until it finds them again, so all other sentinels must see the whole stack.
    """
    if inventory.sentinel is None:
        return []
    views = {state.name: state.sentinel for state in states if state.sentinel}
    for name, view in views.items():
        if former := _former(name, view, inventory, gone):
            text = f"{name} forgets {', '.join(former)}, which left the stack"
        elif stale_voters(view, inventory) and _wait_to_drop_votes(name).key in overdue:
            text = f"{name} is reset, because it keeps the votes of an earlier outage"
        else:
            continue
        if all(_is_complete(views[other], inventory) for other in views if other != name):
            return [Action(name, (("SENTINEL", "RESET", inventory.sentinel.service),), text)]
    return []


def _former(name: str, view: SentinelView, inventory: Inventory, gone: Addresses) -> list[str]:
    """Nodes that have left, and ports that nodes had before TLS was switched on or off.

    A sentinel that has heard its predecessor on a forgotten host lists its own address, where that one never seems to be down.
    """
    gone = gone | {inventory.node(name).address}
    present = {(node.address, node.port) for node in inventory.nodes}
    return [
        f"{entry.address}:{entry.port}"
        for entry in (*view.replicas, *view.peers)
        if entry.address in gone or (entry.is_down and (entry.address, entry.port) not in present)
    ]


def _is_complete(view: SentinelView | None, inventory: Inventory) -> bool:
    """It sees every replica and peer of the inventory alive, whatever else it lists."""
    if view is None:
        return False
    replicas = sum(1 for entry in view.replicas if not entry.is_down)
    peers = sum(1 for entry in view.peers if not entry.is_down)
    return replicas >= len(inventory.data_nodes) - 1 and peers >= len(inventory.sentinels) - 1
