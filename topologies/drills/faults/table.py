"""The table of all faults. It has every class of this package that has a `declaration` of its own."""

import inspect
import pkgutil
from collections.abc import Sequence
from importlib import import_module

from topologies.drills import faults
from topologies.drills.faults.endpoints import endpoints_as_nodes
from topologies.drills.faults.fault import Fault, Scene
from topologies.drills.faults.plan import FaultPlan
from topologies.stack.inventory import NodeEntry


def _find_faults() -> dict[str, type[Fault]]:
    found = {}
    for module in pkgutil.iter_modules(faults.__path__, f"{faults.__name__}."):
        for _, member in inspect.getmembers(import_module(module.name), inspect.isclass):
            if issubclass(member, Fault) and "declaration" in vars(member):
                found[member.declaration.name] = member
    return dict(sorted(found.items()))


FAULTS = _find_faults()
PUBLIC_FAULTS = {name: fault.declaration for name, fault in FAULTS.items() if fault.declaration.summary}
"""The faults that a user's file can name."""


def create_fault(plan: FaultPlan, scene: Scene, targets: Sequence[NodeEntry]) -> Fault:
    fault = FAULTS[plan.do]
    if plan.hits_machines and fault.traits.hits_endpoints:
        targets = [*targets, *endpoints_as_nodes(scene.containers, {node.docker_host for node in targets})]
    return fault(scene, targets, plan)
