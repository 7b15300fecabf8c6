"""The forecast as text. Pure."""

from collections.abc import Sequence

from topologies.provision.forecast.steps import HandBack, Handover, Starts, Step, Stops, Way, changes_primary
from topologies.spec.field_paths import listed


def describe(stack: str, steps: Sequence[Step], effects: Sequence[str]) -> str:
    if not (steps or effects):
        return f"stack {stack}: no node restarts, no primary changes, and clients stay connected"
    lines = [_describe_step(step) for step in steps]
    if not any(isinstance(step, Stops) for step in steps):
        lines.insert(0, "no node restarts")
    if not changes_primary(steps):
        lines.append("no primary changes")
    lines.append("clients will notice:" if effects else "clients stay connected")
    lines += [f"  {effect}" for effect in effects]
    return "\n  ".join((f"stack {stack}:", *lines))


def _describe_step(step: Step) -> str:
    match step:
        case Starts():
            return f"{', '.join(step.nodes)} {'starts' if len(step.nodes) == 1 else 'start'} {step.reason}"
        case Stops():
            words = [", ".join(step.nodes), _verb(step), "one after the other" if len(step.nodes) > 1 else "", step.reason]
            return " ".join(filter(None, words))
        case Handover():
            verb = "first hands" if step.is_certain else "may first hand"
            return f"{step.primary} {verb} the role of primary to {listed(step.successors)}"
        case HandBack():
            verb = "takes" if step.is_certain else "may take"
            return f"{step.node} {verb} the role of primary back from {listed(step.predecessors)}"


def _verb(stops: Stops) -> str:
    is_one = len(stops.nodes) == 1
    if stops.way is Way.REPLACE:
        return "is replaced" if is_one else "are replaced"
    if not stops.is_certain:
        return "may restart"
    return "restarts" if is_one else "restart"
