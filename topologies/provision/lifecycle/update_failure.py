"""Turns a failed run of Pulumi into one error: the reason, without Pulumi's own remarks about it. Pure."""

import re
from collections.abc import Sequence
from dataclasses import dataclass, replace

from topologies.errors import Busy, CheckFailed, ToolkitError, Undetermined, Unreachable, UsageError
from topologies.remedies import Advice
from topologies.stack.pulumi_cli.failure_log import combined
from topologies.stack.pulumi_cli.failures import is_locked

DOCKER_NOISE = re.compile(r"\w+ing urn:\S+:\s|\d+ errors? occurred:\s*\*|\S+\.go:\d+: sdk\.helper_schema:|: provider=docker@\S+")
"""What Pulumi's Docker provider puts around the message of the Docker engine."""
BAD_OPTION = re.compile(r"^error: ((?:unknown (?:shorthand )?flag|flag needs an argument|invalid argument).*)", re.MULTILINE)
SOLVED = "when that is solved"
TRACEBACK = "Traceback (most recent call last)"


@dataclass(frozen=True)
class Complaint:
    """An error that Pulumi has reported. `docker_object` names the container, volume or network that it is about."""

    text: str
    docker_object: str = ""


def failure_of(recorded: Sequence[ToolkitError], complaints: Sequence[Complaint], again: Advice) -> ToolkitError:
    """The error of a failed run. `recorded` is its failure log, and `again` names the command that repeats it.

    Our own errors and those of Docker are causes. If there is one, whatever else Pulumi says is only a consequence.
    """
    refusals = {complaint.docker_object: _plain(complaint.text) for complaint in complaints if complaint.docker_object}
    if refusals:
        lines = [f"Docker failed on {name}: {reason}" for name, reason in refusals.items()]
        return combined([*recorded, Unreachable("\n".join(lines), replace(again, when=SOLVED))])
    if recorded:
        return combined(recorded)
    return _failure_of_pulumi("\n".join(dict.fromkeys(complaint.text for complaint in complaints)), again)


def _failure_of_pulumi(text: str, again: Advice) -> ToolkitError:
    if not text:
        return Undetermined(
            "Pulumi has ended without giving a reason, as it does when it is killed", replace(again, when="to continue")
        )
    if TRACEBACK in text:
        return ToolkitError(f"the Pulumi program has crashed: {text}")
    if option := BAD_OPTION.search(text):
        return UsageError(f"neither this command nor Pulumi understands an option: {option[1]}")
    if is_locked(text):
        return Busy("another Pulumi process changes the stack", replace(again, when="when it has ended"))
    return CheckFailed(f"Pulumi has stopped: {text.removeprefix('error: ')}", replace(again, when=SOLVED))


def _plain(text: str) -> str:
    return " ".join(DOCKER_NOISE.sub("", text).split())
