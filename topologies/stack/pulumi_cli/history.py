"""Bounds what a local backend keeps of past updates. Pulumi stores two copies of the state for each, and never deletes one."""

import logging
import re
from pathlib import Path

log = logging.getLogger(__name__)

KEPT_UPDATES = 20
OWN_PROJECT = "redis-topologies"
"""The Pulumi project of all stacks that come from spec files."""


def prune_history(backend: Path, project: str, stack: str) -> None:
    """Delete the files of all but the last updates of a stack. Their names have the time in nanoseconds."""
    dated = re.compile(rf"{re.escape(stack)}[.-](\d{{19}})\.")
    for kind in ("history", "backups"):
        folder = backend / ".pulumi" / kind / project / stack
        try:
            times = {file: int(found[1]) for file in folder.glob("*") if (found := dated.match(file.name))}
            kept = sorted(set(times.values()))[-KEPT_UPDATES:]
            for file in (file for file, time in times.items() if time not in kept):
                file.unlink(missing_ok=True)
        except OSError as error:  # no reason to keep an update from running
            log.warning("cannot prune %s: %s", folder, error)
