"""Refuses new shards while Search indexes exist: indexes are not keys, so moving slots does not copy them."""

from topologies.plan.nodes import Plan
from topologies.provision.preflight.existing_nodes import ShapeChange
from topologies.servers.node_connections import Fleet
from topologies.spec.modules.search import DROP_AND_CREATE, index_names


def index_problem(fleet: Fleet, plan: Plan, change: ShapeChange) -> str | None:
    """Return an error if shards are added while a node has a Search index; otherwise None."""
    if not plan.spec.engine.modules or change.shards is None or plan.spec.shard_count <= change.shards:
        return None
    answers = fleet.each(lambda link: index_names(link.ask)).values()
    names = sorted({str(name) for answer in answers if isinstance(answer, set) for name in answer})
    if not names:
        return None
    return f"a new shard would lack the Search indexes {', '.join(names)}, so searches would miss its keys; {DROP_AND_CREATE}"
