"""Which resource options of a component are refused, and which of them its children inherit."""

import copy
from collections.abc import Iterator
from contextlib import contextmanager

import pulumi

from topologies.errors import InvalidInput
from topologies.stack.kept import CONVERGENCE_TYPE

READS_A_RESOURCE = "it reads a resource that exists, and a component declares its own; use a StackReference for its outputs"
REFUSED = {
    "retain_on_delete": (
        "a node could not be replaced while its old container stays. The data outlives the component without it, and "
        "protect=True keeps the stack running"
    ),
    "import_": "a component takes over its containers and volumes by their labels, without an id",
    "env_var_mappings": "Pulumi accepts it only for a provider",
    "id": READS_A_RESOURCE,
    "urn": READS_A_RESOURCE,
}


def require_supported(name: str, opts: pulumi.ResourceOptions) -> None:
    """Raises InvalidInput for an option that cannot work."""
    for option, reason in REFUSED.items():
        if getattr(opts, option):
            raise InvalidInput(f"remove the option {option} from the component {name}: {reason}")


@contextmanager
def limiting_inheritance(component: pulumi.Resource, opts: pulumi.ResourceOptions) -> Iterator[pulumi.ResourceOptions]:
    """Yield options with which the children that are declared in this block can still be replaced, moved and removed.

    Only the convergence inherits `protect`. It is never replaced, and Pulumi must delete it before any node or volume, so the
    stack cannot be destroyed. None inherits `retain_on_delete` from a parent of the component.
    """
    is_declaring = True

    def limit(child: pulumi.ResourceTransformationArgs) -> pulumi.ResourceTransformationResult | None:
        if not is_declaring or child.resource is component:
            return None
        limited = copy.copy(child.opts)
        limited.retain_on_delete = bool(limited.retain_on_delete)
        if child.type_ != CONVERGENCE_TYPE:
            limited.protect = False
        return pulumi.ResourceTransformationResult(child.props, limited)

    own = copy.copy(opts)
    own.transformations = [limit, *(own.transformations or ())]
    yield own
    is_declaring = False
