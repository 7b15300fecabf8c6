"""The arguments of a scripted drill."""

import logging
import math
import re
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

from topologies.drills.limits import Limits
from topologies.errors import UsageError
from topologies.util.progress import Report

MOST_CLIENTS = 500

log = logging.getLogger(__name__)


@dataclass(frozen=True, kw_only=True)
class ScriptRequest:
    name: str
    directory: Path
    limits: Limits
    rate: float
    clients: int
    report_progress: Report


def script_request(
    name: str,
    *,
    target: str,
    limits: Limits,
    report: str | Path | None,
    rate: float,
    clients: int,
    progress: Callable[[str], None] | None,
) -> ScriptRequest:
    """Check the arguments of `under_load`, and fill in the defaults. Raises UsageError."""
    if not re.fullmatch(r"[\w-]+", name):
        raise UsageError(f"the drill's name is {name!r}; use letters, digits, hyphens and underscores")
    if not 1 <= rate < math.inf:
        raise UsageError(f"rate is {rate!r}; use a number of writes per second, 1 or more")
    if not isinstance(clients, int) or not 1 <= clients <= MOST_CLIENTS:
        raise UsageError(f"clients is {clients!r}; use 1 to {MOST_CLIENTS}")
    folder = re.sub(r"[^\w.-]+", "-", f"{target}-{name}")
    return ScriptRequest(
        name=name,
        directory=Path(report or Path("reports", folder)).absolute(),
        limits=limits,
        rate=rate,
        clients=clients,
        report_progress=progress or log.info,
    )
