"""Ends this process together with its parent: Pulumi's provider would continue after a `kill -9` of Pulumi, and hold locks."""

import os
import threading
from pathlib import Path

from topologies.util import real_time as time

POLL_SECONDS = 0.5
EXIT_CODE = 1
PROC = Path("/proc")
SHELLS = ("sh", "dash", "bash", "busybox")

_watching = threading.Lock()


def end_with_parent() -> None:
    """From now on, end this process at once when its parent ends. Everything that it does can be interrupted like that.

    Pulumi starts a provider through a shell, which lives as long as the provider. So the parent of a shell counts, too.
    """
    if not _watching.acquire(blocking=False):
        return  # a thread watches it already
    threading.Thread(target=_watch, args=(lineage(),), name="parent", daemon=True).start()


def lineage() -> tuple[int, ...]:
    """The parent process, and while that is a shell, its parent too. Without /proc, the parent alone."""
    pid = os.getppid()
    found = [pid]
    while True:
        try:
            name, _, rest = (PROC / str(pid) / "stat").read_text().partition("(")[2].rpartition(")")
        except OSError:
            return tuple(found)
        if name not in SHELLS:
            return tuple(found)
        pid = int(rest.split()[1])
        found.append(pid)


def _watch(known: tuple[int, ...]) -> None:
    while lineage() == known:
        time.sleep(POLL_SECONDS)
    os._exit(EXIT_CODE)
