"""What is asked of a stack that has recovered: it equals a new one, and it survives one more fault."""

import json
import shlex

from tests.explore import allowances
from tests.explore.application import comes_true, has_aof
from tests.explore.history import Compared, Probed
from tests.explore.portrait import Portrait, changed_fields, differences, portrait_of
from tests.explore.scenario import Accident
from tests.explore.session import EFFECT_SECONDS, PATIENCE_SECONDS, Session

SURVIVAL_SECONDS = 45
"""Many times the bound of a failover, so that only a stack which stays down misses it."""

Changed = tuple[Portrait, dict]
"""A stack's portrait, and the fields of its spec that have changed."""


def compare_with_the_beginning(session: Session, fresh: Portrait, first_spec: dict) -> Changed | None:
    """The stack was new at the beginning. If its spec has changed since, the comparison needs another one."""
    site = session.sites.all[0]
    if session.sites.live is not site or {"promote", "force-promote", "forget-host"} & set(session.scenario.commands):
        return None  # they change the stack on purpose, and no spec says so
    if changed := dict(changed_fields(first_spec, site.known.inventory.spec)):
        return (portrait_of(site), changed) if len(session.sites.all) == 1 and not site.hosts else None
    comes_true(lambda: portrait_of(site) == fresh, PATIENCE_SECONDS, 2)
    session.record(Compared("its beginning", differences(portrait_of(site), fresh)))
    return None


def compare_with_a_new_stack(session: Session, stack: Changed) -> None:
    """This removes the scenario's stack."""
    site, (found, changed) = session.sites.live, stack
    site.forget()
    options = shlex.join(word for name, value in changed.items() for word in ("--set", f"{name}={_as_word(value)}"))
    session.must_succeed(f"up {site.spec} {options}")
    site.refresh()
    session.make_backup()
    comes_true(lambda: portrait_of(site) == found, EFFECT_SECONDS, 2)
    session.record(Compared(f"a new stack with {options}", differences(found, portrait_of(site))))


def try_a_last_fault(session: Session) -> None:
    """Try the fault that the spec promises to survive: a lost primary, or else a restart from the append-only files."""
    site, served = session.sites.live, session.application.use()[0]
    inventory, writes, at = site.known.inventory, True, session.traffic.now()
    if inventory.topology in ("sentinel", "cluster") and inventory.replicas:
        nodes = [min((inventory.node(node.name) for node in site.primaries()), key=lambda node: node.shard)]
        fault = f"the loss of the primary {nodes[0].name}"
        writes = int(inventory.parameters["data"].get("min-replicas-to-write", 0)) < inventory.replicas
        session.accidents.kill(site, nodes)
    elif has_aof(site):
        fault = "a restart of all nodes"
        session.accidents.kill(site, inventory.data_nodes)
        for node in inventory.data_nodes:
            site.container(node.name).start()
    else:
        return
    failure = ""
    session.record(allowances.for_accident(Accident("kill", "primary"), inventory, at, is_alone=True, is_exposed=False))

    def has_survived() -> bool:
        nonlocal failure
        found, error = session.application.use(writes)
        failure = error or (f"{len(served - found)} keys are missing" if served - found else "")
        return not failure

    comes_true(has_survived, SURVIVAL_SECONDS, 0.5)
    session.record(Probed(fault, failure))
    session.record(session.traffic.audit(reads=not failure))


def _as_word(value: object) -> str:
    return value if isinstance(value, str) else json.dumps(value)
