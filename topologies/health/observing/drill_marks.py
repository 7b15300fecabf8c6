"""The containers by which a drill marks a stack. They outlive a drill that was killed, or that could not heal its fault.

A slow link or a partition does not always show in the answers of the servers, so `status` looks for these marks instead.
"""

from dataclasses import dataclass

from docker.errors import APIError

from topologies.docker.containers import owned_objects
from topologies.docker.engine.stack_engines import StackEngines
from topologies.errors import Unreachable
from topologies.stack.inventory import Inventory
from topologies.stack.runs import is_alive, is_dead

PURPOSE = "drill-lock"
HOLDER = "redis-topologies.drill.holder"
UNHEALED = "redis-topologies.drill.unhealed"
"""The label of a mark that a drill leaves on purpose. Its value names the fault."""


@dataclass(frozen=True)
class DrillMarks:
    """`abandoned` describes the drills whose faults nobody may heal any more. `notes` are warnings."""

    abandoned: tuple[str, ...] = ()
    notes: tuple[str, ...] = ()


def find_drill_marks(inventory: Inventory) -> DrillMarks:
    filters = {"label": [f"{owned_objects.PURPOSE}={PURPOSE}", f"{owned_objects.STACK}={inventory.stack}", owned_objects.RUN]}
    try:
        containers = StackEngines(inventory).helper.api.containers(all=True, filters=filters)
    except (Unreachable, APIError, OSError) as error:
        return DrillMarks(notes=(f"it is unknown whether a drill has left a fault: {error!s}",))
    return judge_marks([container["Labels"] for container in containers])


def judge_marks(marks: list[dict[str, str]]) -> DrillMarks:
    """Sort marks by their labels. A drill on another machine counts as abandoned, because nothing shows that it lives."""
    abandoned = []
    notes = []
    for labels in marks:
        run = labels[owned_objects.RUN]
        holder = labels.get(HOLDER, "unknown")
        if UNHEALED in labels:
            abandoned.append(f"a drill could not heal its fault {labels[UNHEALED]}")
        elif is_alive(run):
            notes.append(f"a drill is running: {holder}")
        elif is_dead(run):
            abandoned.append(f"a drill was killed, and its fault may still be in force: {holder}")
        else:
            abandoned.append(f"a drill on another machine runs or was killed, and its fault may be in force: {holder}")
    return DrillMarks(tuple(abandoned), tuple(notes))
