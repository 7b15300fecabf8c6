"""Which topologies can have an endpoint, and which names."""

from collections.abc import Iterator

from topologies.spec.checks.announce import bad_name
from topologies.spec.fields.stack import Spec
from topologies.spec.problems import NO_VALUE, SpecFinding, refuse


def endpoint(spec: Spec) -> Iterator[SpecFinding]:
    if spec.endpoint is None:
        return
    if spec.topology == "cluster":
        reason = "is given but a cluster has a primary for each shard, so no single address leads to all keys"
        remedy = "remove it and use a cluster client; for one outside Docker, set network.announce"
        yield refuse("endpoint", NO_VALUE, reason, remedy, "topology")
    elif spec.topology == "standalone":
        reason = "is given but the address of a standalone node never changes"
        yield refuse("endpoint", NO_VALUE, reason, "remove it, or use topology sentinel or replication", "topology")
    elif (name := spec.endpoint.name) is not None:
        if problem := bad_name(name):
            yield refuse("endpoint.name", name, *problem)
        elif not spec.network.publish:
            reason = f"but with network.publish false nothing listens at {name}"
            yield refuse("endpoint.name", name, reason, "remove one of them", "network.publish")
