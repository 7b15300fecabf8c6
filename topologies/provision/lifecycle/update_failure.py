"""Turns a failed run of Pulumi into one error: the reason, without Pulumi's own remarks about it. Pure."""

import re
from collections.abc import Sequence
from dataclasses import dataclass

from topologies.errors import Busy, CheckFailed, ToolkitError, Undetermined, Unreachable, UsageError
from topologies.pulumi_cli.failure_log import combined
from topologies.pulumi_cli.failures import is_locked

DOCKER_NOISE = re.compile(r"\w+ing urn:\S+:\s|\d+ errors? occurred:\s*\*|\S+\.go:\d+: sdk\.helper_schema:|: provider=docker@\S+")
"""What Pulumi's Docker provider puts around the message of the Docker engine."""
BAD_OPTION = re.compile(r"^error: ((?:unknown (?:shorthand )?flag|flag needs an argument|invalid argument).*)", re.MULTILINE)
TRACEBACK = "Traceback (most recent call last)"


@dataclass(frozen=True)
class Complaint:
    """An error that Pulumi has reported. `docker_object` names the container, volume or network that it is about."""

    text: str
    docker_object: str = ""


def failure_of(recorded: Sequence[ToolkitError], complaints: Sequence[Complaint], again: str) -> ToolkitError:
    """The error of a failed run. `recorded` is its failure log, and `again` names the command that repeats it.

    Our own errors and those of Docker are causes. If there is one, whatever else Pulumi says is only a consequence.
    """
    refusals = {complaint.docker_object: _plain(complaint.text) for complaint in complaints if complaint.docker_object}
    if refusals:
        lines = [f"Docker failed on {name}: {reason}" for name, reason in refusals.items()]
        return combined([*recorded, Unreachable("\n".join((*lines, f"When that is solved, {again} continues")))])
    if recorded:
        return combined(recorded)
    return _failure_of_pulumi("\n".join(dict.fromkeys(complaint.text for complaint in complaints)), again)


def _failure_of_pulumi(text: str, again: str) -> ToolkitError:
    if not text:
        return Undetermined(f"Pulumi has ended without giving a reason, as it does when it is killed; {again} continues")
    if TRACEBACK in text:
        return ToolkitError(f"the Pulumi program has crashed: {text}")
    if option := BAD_OPTION.search(text):
        return UsageError(f"neither this command nor Pulumi understands an option: {option[1]}")
    if is_locked(text):
        return Busy(f"another Pulumi process changes the stack; when it has ended, {again} continues")
    return CheckFailed(f"Pulumi has stopped: {text.removeprefix('error: ')}\nWhen that is solved, {again} continues")


def _plain(text: str) -> str:
    return " ".join(DOCKER_NOISE.sub("", text).split())
