"""Releases up to 0.2 made throwaway stacks with Pulumi. This removes the files and processes that their killed runs left."""

import contextlib
import os
import shutil
import signal
from pathlib import Path

from topologies.paths import PROJECT_FOLDER
from topologies.stack.pulumi_cli.backend import local_backend
from topologies.stack.runs import is_dead
from topologies.throwaway.names import name_prefix
from topologies.util.waiting import Deadline

STACK_FILES = PROJECT_FOLDER / ".stacks"
END_SECONDS = 20.0
PROC = Path("/proc")


def remove_pulumi_leftovers(purpose: str, for_stack: str) -> list[str]:
    """Returns the names of the stacks. Their Docker objects have the same labels as today's."""
    removed = []
    for folder in (STACK_FILES / "temporary").glob(f"{name_prefix(for_stack, purpose)}*"):
        if (folder / "run").exists() and is_dead((folder / "run").read_text()):
            _end_processes(folder)
            (STACK_FILES / f"Pulumi.{folder.name}.yaml").unlink(missing_ok=True)
            shutil.rmtree(folder, ignore_errors=True)
            removed.append(folder.name)
    return removed


def _end_processes(folder: Path) -> None:
    """End the Pulumi processes of a dead run, which would go on creating what is removed next."""
    deadline = Deadline(f"the end of Pulumi on {folder.name}", END_SECONDS)
    while found := processes_of(folder):
        for process in found:
            with contextlib.suppress(ProcessLookupError):
                os.kill(process, signal.SIGKILL)
        if not deadline.pause(found):
            return


def processes_of(folder: Path) -> list[int]:
    """Processes whose environment names the backend in a folder; none where there is no /proc."""
    variable = f"PULUMI_BACKEND_URL={local_backend(folder / 'state')}".encode()
    found = []
    for entry in PROC.glob("[0-9]*"):
        with contextlib.suppress(OSError):  # it has ended, or belongs to somebody else
            if variable in (entry / "environ").read_bytes().split(b"\0"):
                found.append(int(entry.name))
    return found
