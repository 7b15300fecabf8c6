"""Adds the cause to a failed `up`, when the diagnosis knows one that makes every `up` fail."""

import logging
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager

from topologies.errors import CheckFailed, ToolkitError, Unreachable
from topologies.remedies import Advice
from topologies.stack.inventory import Access
lazy from topologies.checks.examination import examine_stack
lazy from topologies.health.diagnosing.diagnosis import diagnose

log = logging.getLogger(__name__)


@contextmanager
def with_cause(accesses: Callable[[], Iterable[Access]]) -> Iterator[None]:
    try:
        yield
    except (CheckFailed, Unreachable) as error:
        try:
            causes = [cause for access in accesses() for cause in diagnose(examine_stack(access)).causes[:1] if cause.stops_up]
        except ToolkitError as unknown:  # as after a first `up`, which has left no outputs
            log.info("the cause of the failure is unknown: %s", unknown)
            causes = []
        for cause in causes:
            if not _steps(cause.advice) <= _steps(error.advice):
                error.add("\nThe cause: ", cause.message)
        raise


def _steps(advice: Iterable[Advice]) -> set[tuple[str, str]]:
    """What a person has to do, whatever the wording of its condition."""
    return {(step.first, step.command()) for step in advice}
