"""Tells what `up` and `down` are doing in the user's words: nodes and slots, not Pulumi's resources."""

import logging
import sys
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from typing import IO, Any
from urllib.parse import quote

from topologies.monitoring.shared_container import page_directions
from topologies.progress import Report
from topologies.pulumi_cli.events import Event, followed, parse_event
from topologies.pulumi_cli.provider_errors import provider_message
from topologies.pulumi_cli.pulumi_stack import PulumiStack
from topologies.stack.connection_variables import url_of
from topologies.stack.stack import Stack

log = logging.getLogger(__name__)

DISPLAY_OPTIONS = (
    "--debug", "--diff", "--help", "--json", "--logflow", "--logtostderr", "--preview-only", "--show-", "--skip-preview=false",
    "--strict", "--urns", "--verbose", "-d", "-h", "-j", "-v",
)  # fmt: skip
"""Prefixes of the options that ask for Pulumi's own output."""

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
"""Progress lines, by the kind of resource, Pulumi's operation and the event. The nodes report the rest themselves."""
SUBJECTS = {"Container": "{name}: ", "Gate": "{name}: ", "Volume": "volume {name}: ", "Network": "network: "}
"""The subject of an error, by kind of resource. Other resources name it in their own messages."""
NEXT_COMMANDS = {"with password": "connection --url", "open a client": "cli", "see the nodes": "status", "check it": "verify"}


def run_update(home: PulumiStack, arguments: Sequence[str], report: Report, variables: Mapping[str, str] | None = None) -> int:
    """Run `up`, `destroy` or `refresh` without questions; returns one of our exit codes. Problems go to stderr."""
    if asks_for_pulumi_output(arguments):
        return home.run_in_terminal(arguments, variables)
    with shown_progress(report, lambda text: print(text, file=sys.stderr, flush=True)) as events:
        return home.run_in_terminal([*arguments, "--skip-preview", "--json"], variables, events)


def directions(stack: Stack) -> str:
    """The last lines of `up`: the address without its password, and the next commands."""
    connection = stack.connection()
    rows = {
        "address": url_of(connection, "host").replace(f":{quote(connection['password'], safe='')}@", ":***@"),
        **({"live page": page_directions()} if stack.access().inventory.declared.monitoring is not None else {}),
        **{purpose: f"redis-topologies {command} --stack {stack}" for purpose, command in NEXT_COMMANDS.items()},
    }
    return "\n".join((f"stack {stack} is up", *(f"  {name:<15}{text}" for name, text in rows.items())))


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
            log.info("%s", text)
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
    return f"{severity}: {SUBJECTS.get(kind, '').format(name=name)}{provider_message(message)}"


def _resource(urn: str) -> tuple[str, str]:
    """Kind and name of a resource, such as Container and node-1. A gate has the name of its node."""
    kind, _, name = urn.rpartition("::")
    return kind.rpartition(":")[2], name.removesuffix("-gate")


def _is_carrier(step: Mapping[str, Any]) -> bool:
    """Whether it is a container that is never started."""
    return ((step.get("new") or step.get("old") or {}).get("inputs") or {}).get("start") is False
