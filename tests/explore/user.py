"""A user who knows nothing about Redis, and does only what the product says. Pure: `look`, `type` and `sleep` are given."""

import shlex
from collections.abc import Callable, Collection, Sequence
from dataclasses import dataclass
from itertools import takewhile

from tests.explore.history import Advice, Ran, Recovered
from tests.explore.judges import MOST_ADVISED
from tests.live.docker_hosts import HOSTS
from topologies.errors import ExitCode

PAUSE_SECONDS = 3
LOOKS_AFTER_A_SUCCESS, LOOKS_BEFORE_A_LOSS, LOOKS_BEFORE_GIVING_UP = 1, 3, 6
"""Much heals by itself, so the user looks again after a pause, and more often the more is at stake."""
ONLY_SHOW = frozenset({"status", "logs", "doctor", "drift", "ls", "cli", "connection", "list", "--dry-run", "--help"})


@dataclass(frozen=True)
class Status:
    """What `status` says about all sites. `kinds` are its problems without the numbers and times in their texts."""

    problems: tuple[str, ...] = ()
    kinds: frozenset[str] = frozenset()
    advice: tuple[Advice, ...] = ()


def is_action(command: str, stacks: Collection[str]) -> bool:
    """Whether a command changes something. Docker gets only commands that name a container, volume or host of the scenario."""
    program, *words = shlex.split(command)
    names = (*(f"redis-{stack}-" for stack in stacks), *(f"-H {host['docker']} swarm " for host in HOSTS.values()))
    is_ours = program == "redis-topologies" or (program == "docker" and any(name in command for name in names))
    return is_ours and ("KILL" in words or not ONLY_SHOW.intersection(words))


def follow_advice(
    look: Callable[[], Status], type_: Callable[[Advice], Ran], sleep: Callable[[float], None], stacks: Collection[str]
) -> Recovered:
    """Run advised commands until `status` is ok, and give up when the advice goes in a circle or a command breaks.

    The advice of a refusal comes before that of `status`, and data is given up only when no other advice is left.
    A command that has just asked for consent is not repeated without it.
    """
    tried: dict[tuple[frozenset[str], str], bool] = {}  # whether a command has succeeded for these kinds of problems
    of_refusal: Sequence[Advice] = ()
    has_succeeded = False
    refused = ""

    def next_advice(status: Status) -> Advice | None:
        untried = [advice for advice in (*of_refusal, *status.advice) if (status.kinds, advice.command) not in tried]
        if any(advice.command == f"{refused} --accept-loss" for advice in of_refusal):
            untried = [advice for advice in untried if advice.command != refused]
        return min((one for one in untried if is_action(one.command, stacks)), key=lambda one: one.gives_up_data, default=None)

    for _ in range(MOST_ADVISED + 2):
        status, looks = look(), 0
        while status.problems and looks < _patience(next_advice(status), has_succeeded):
            sleep(PAUSE_SECONDS)
            status, looks = look(), looks + 1
        if not status.problems or (advice := next_advice(status)) is None:
            return Recovered(status.problems)
        ran = type_(advice)
        if ran.code in (None, ExitCode.BROKEN):
            break
        if has_succeeded := ran.code == ExitCode.OK:  # what was refused may work now
            tried = {attempt: True for attempt in tried if tried[attempt]}
        refused = "" if has_succeeded else advice.command
        if ran.code != ExitCode.BUSY:
            tried[status.kinds, advice.command] = has_succeeded
        later = of_refusal[of_refusal.index(advice) + 1 :] if has_succeeded and advice in of_refusal else ()
        of_refusal = (*takewhile(lambda one: one.is_sequel, later), *ran.advice)
    return Recovered(look().problems)


def _patience(advice: Advice | None, is_after_success: bool) -> int:
    if advice is None:
        return LOOKS_BEFORE_GIVING_UP
    if advice.gives_up_data:
        return LOOKS_BEFORE_A_LOSS
    return LOOKS_AFTER_A_SUCCESS if is_after_success else 0
