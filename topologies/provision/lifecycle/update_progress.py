"""Tells what `up` and `down` are doing in the user's words: nodes and slots, not Pulumi's resources."""

import logging
import sys
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import replace
from typing import IO, Any

from topologies.errors import CheckFailed, ExitCode, Unreachable
from topologies.provision.lifecycle.update_failure import SOLVED, Complaint, failure_of
from topologies.remedies import Advice, advised
from topologies.stack.pulumi_cli.events import Event, followed, parse_event
from topologies.stack.pulumi_cli.failure_log import combined, failure_log
from topologies.stack.pulumi_cli.provider_errors import provider_message
from topologies.stack.pulumi_cli.pulumi_stack import PulumiStack
from topologies.util.progress import Report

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
PLANNED_STEPS = {
    ("Container", "create"): "would start {name}",
    ("Container", "replace"): "would replace {name}",
    ("Container", "update"): "would update the container of {name}",
    ("Container", "delete"): "would remove {name}",
    ("Certificates", "update"): "would update the certificates",
    ("BusCertificate", "create"): "would give the cluster bus a certificate",
    ("BusCertificate", "update"): "would update the certificate of the cluster bus",
    ("Convergence", "update"): "would bring the nodes in line with the spec",
    ("Restoration", "create"): "would restore the backup",
}
"""The same for a dry run."""
DOCKER_OBJECTS = {"Container": "{name}", "Volume": "volume {name}", "Network": "the network", "RemoteImage": "the image"}
"""How an error names a resource of Pulumi's Docker provider, by its kind."""


def run_update(
    home: PulumiStack, arguments: Sequence[str], report: Report, again: Advice, variables: Mapping[str, str] | None = None
) -> int:
    """Run `up`, `preview`, `destroy` or `refresh` without questions; returns OK or INTERRUPTED. Warnings go to stderr.

    Raises the reason of a failure as one ToolkitError. `again` names the command with which the user continues after it.
    """
    if asks_for_pulumi_output(arguments):
        return run_with_pulumi_output(home, arguments, again, variables)
    complaints: list[Complaint] = []
    with failure_log() as failures:
        with shown_progress(report, _warn, complaints.append) as events:
            variables = {**(variables or {}), **failures.variables, "PULUMI_ENABLE_STREAMING_JSON_PREVIEW": "true"}
            options = ["--json"] if arguments[0] == "preview" else ["--skip-preview", "--json"]
            code = home.run_in_terminal([*arguments, *options], variables, events)
        if code not in (ExitCode.OK, ExitCode.INTERRUPTED):
            raise failure_of(failures.read(), complaints, again)
    for complaint in complaints if code == ExitCode.OK else ():
        _warn(complaint.text)
    return code


def run_with_pulumi_output(
    home: PulumiStack, arguments: Sequence[str], again: Advice, variables: Mapping[str, str] | None = None
) -> int:
    """Like `run_update`, but Pulumi shows its own output, and may ask questions."""
    with failure_log() as failures:
        code = home.run_in_terminal(arguments, {**(variables or {}), **failures.variables})
        if code in (ExitCode.OK, ExitCode.INTERRUPTED):
            return code
        if recorded := failures.read():
            raise combined(recorded)
    kind = Unreachable if code == ExitCode.UNREACHABLE else CheckFailed
    raise kind(advised("Pulumi has stopped, for the reason above", replace(again, when=SOLVED)))


def _warn(text: str) -> None:
    print(text, file=sys.stderr, flush=True)


def asks_for_pulumi_output(options: Sequence[str]) -> bool:
    return any(option.startswith(DISPLAY_OPTIONS) for option in options)


@contextmanager
def shown_progress(report: Report, warn: Report, hold_back: Callable[[Complaint], None]) -> Iterator[IO[str]]:
    """A file for the output of `pulumi up --json`. Errors, and lines that are not events, go to `hold_back`."""

    def show(line: str) -> None:
        event = parse_event(line)
        if event is None:
            if line.strip() and not line.startswith('{"'):  # a kill may cut off an event, with a password in it
                log.info("%s", line)
                hold_back(Complaint(line))
        elif text := describe(event):
            log.info("%s", text)
            diagnostic = event.get("diagnosticEvent", {})
            severity = diagnostic.get("severity", "info")
            if severity == "info":
                report(text)
            elif severity == "warning":
                warn(f"warning: {text}")
            else:
                kind, name = _resource(diagnostic.get("urn") or "")
                hold_back(Complaint(text, DOCKER_OBJECTS.get(kind, "").format(name=name) if severity == "error" else ""))

    with followed(show) as file:
        yield file


def describe(event: Event) -> str | None:
    """An event as text for the user; None when it is of no interest. Pure."""
    if diagnostic := event.get("diagnosticEvent"):
        return None if diagnostic.get("severity") == "debug" else provider_message(str(diagnostic["message"]).strip())
    if other := event.get("policyEvent") or event.get("stdoutEvent"):
        return str(other["message"]).strip()
    if summary := event.get("summaryEvent"):
        is_unchanged = summary.get("result") == "succeeded" and set(summary.get("resourceChanges") or ()) == {"same"}
        return "nothing had to be changed" if is_unchanged else None
    for moment in event.keys() & {BEGINS, DONE}:
        step = event[moment]["metadata"]
        kind, name = _resource(step["urn"])
        planned = PLANNED_STEPS.get((kind, step["op"])) if moment == BEGINS else None
        template = planned if event[moment].get("planning") else STEPS.get((kind, step["op"], moment))
        if template and not _is_carrier(step):
            return template.format(name=name)
    return None


def _resource(urn: str) -> tuple[str, str]:
    """Kind and name of a resource, such as Container and node-1. A gate has the name of its node."""
    kind, _, name = urn.rpartition("::")
    return kind.rpartition(":")[2], name.removesuffix("-gate")


def _is_carrier(step: Mapping[str, Any]) -> bool:
    """Whether it is a container that is never started."""
    return ((step.get("new") or step.get("old") or {}).get("inputs") or {}).get("start") is False
