"""Tells what `up` and `down` are doing in the user's words: nodes and slots, not Pulumi's resources."""

from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from typing import IO, Any

from topologies.progress import Report
from topologies.pulumi_cli.events import Event, followed, parse_event

DISPLAY_OPTIONS = (
    "--debug", "--diff", "--help", "--json", "--logflow", "--logtostderr", "--preview-only", "--show-", "--skip-preview=false",
    "--strict", "--urns", "--verbose", "-d", "-h", "-j", "-v",
)  # fmt: skip
"""How the options begin with which a user asks for Pulumi's own output."""

BEGINS, DONE = "resourcePreEvent", "resOutputsEvent"
STEPS = {
    ("Container", "create", DONE): "started {name}",
    ("Container", "delete-replaced", BEGINS): "replacing {name}",
    ("Container", "create-replacement", DONE): "started {name} in a new container",
    ("Container", "update", DONE): "updated the container of {name}",
    ("Container", "delete", DONE): "removed {name}",
    ("Gate", "update", BEGINS): "waiting until the stack can do without {name}",
    ("Certificates", "create", DONE): "the certificates are ready",
    ("Certificates", "update", DONE): "updated the certificates",
    ("Convergence", "create", BEGINS): "setting up the nodes",
    ("Convergence", "update", BEGINS): "bringing the nodes in line with the spec",
    ("Restoration", "create", BEGINS): "restoring the backup",
    ("Monitoring", "create", BEGINS): "registering the stack for monitoring",
}
"""What is worth a line, by the kind of resource, Pulumi's operation and the event. The nodes report the rest themselves."""
SUBJECTS = {"Container": "{name}: ", "Gate": "{name}: ", "Volume": "volume {name}: ", "Network": "network: "}
"""What an error is about. Errors of other resources say that themselves."""
PROVIDER_PREFIX = "Exception calling application: "


def asks_for_pulumi_output(options: Sequence[str]) -> bool:
    return any(option.startswith(DISPLAY_OPTIONS) for option in options)


@contextmanager
def shown_progress(report: Report, report_problem: Report) -> Iterator[IO[str]]:
    """A file for the stdout of `pulumi up --json`. Warnings, errors and whatever is not an event go to `report_problem`."""

    def show(line: str) -> None:
        event = parse_event(line)
        if event is None:
            if line.strip() and not line.startswith('{"'):  # a kill may cut off an event, with a password in it
                report_problem(line)
        elif text := describe(event):
            (report if event.get("diagnosticEvent", {}).get("severity", "info") == "info" else report_problem)(text)

    with followed(show) as file:
        yield file


def describe(event: Event) -> str | None:
    """An event as text for the user; None when it is of no interest. Pure."""
    if diagnostic := event.get("diagnosticEvent"):
        return _diagnostic(diagnostic)
    if other := event.get("policyEvent") or event.get("stdoutEvent"):
        return str(other["message"]).strip()
    if summary := event.get("summaryEvent"):
        is_unchanged = summary.get("result") == "succeeded" and set(summary.get("resourceChanges") or ()) == {"same"}
        return "nothing had to be changed" if is_unchanged else None
    for moment in event.keys() & {BEGINS, DONE}:
        step = event[moment]["metadata"]
        kind, name = _resource(step["urn"])
        if (template := STEPS.get((kind, step["op"], moment))) and not _is_carrier(step):
            return template.format(name=name)
    return None


def _diagnostic(diagnostic: Mapping[str, Any]) -> str | None:
    severity, message = diagnostic.get("severity"), str(diagnostic["message"]).strip()
    if severity == "debug" or not message:
        return None
    if severity not in ("warning", "error"):
        return message
    kind, name = _resource(diagnostic.get("urn") or "")
    return f"{severity}: {SUBJECTS.get(kind, '').format(name=name)}{message.removeprefix(PROVIDER_PREFIX)}"


def _resource(urn: str) -> tuple[str, str]:
    """Kind and name of a resource, such as Container and node-1. A gate has the name of its node."""
    kind, _, name = urn.rpartition("::")
    return kind.rpartition(":")[2], name.removesuffix("-gate")


def _is_carrier(step: Mapping[str, Any]) -> bool:
    """Whether it is a container that is never started."""
    return ((step.get("new") or step.get("old") or {}).get("inputs") or {}).get("start") is False
