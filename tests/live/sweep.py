"""Removes throw-away stacks whose test process is gone: it was killed, or interrupted before it could clean up.

usage: python -m tests.live.sweep      (pytest does it at the end of every run)
"""

import contextlib
import fcntl
import json
import os
import shutil
import signal
from collections.abc import Iterator
from pathlib import Path

from tests.live.harness import PREFIX, ROOT, Stack, process_mark


def forsaken(folder: Path = ROOT / ".stacks") -> list[Stack]:
    """Return the stacks whose test process has ended."""
    found = []
    for path in sorted(folder.glob(f"{PREFIX}*.note.json")):
        note = json.loads(path.read_text())
        mark = note["process"]  # None without /proc: the test may still be running
        if mark and process_mark(int(mark.partition(":")[0])) != mark:
            found.append(Stack(note["name"], Path(note["folder"]), Path(note["spec"])))
    return found


def end_updates(name: str) -> None:
    """End the Pulumi processes of this stack, which would otherwise recreate what the sweep removes."""
    for entry in Path("/proc").glob("[0-9]*"):
        try:
            words = (entry / "cmdline").read_bytes().split(b"\0")
        except OSError:
            continue
        if words[0].endswith(b"pulumi") and name.encode() in words:
            with contextlib.suppress(ProcessLookupError):
                os.kill(int(entry.name), signal.SIGKILL)


@contextlib.contextmanager
def alone() -> Iterator[None]:
    """Hold the sweep lock: a concurrent sweep could delete a backend folder that this one needs."""
    file = ROOT / ".stacks" / "sweep.lock"
    file.parent.mkdir(exist_ok=True)
    with file.open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        yield


def main() -> None:
    with alone():
        for stack in forsaken():
            print(f"sweep: removing {stack.name}, whose test did not end in order", flush=True)
            end_updates(stack.name)
            # pytest removes old temporary folders, but the owner id that finds the objects needs the backend's folder.
            (stack.folder / "state").mkdir(parents=True, exist_ok=True)
            stack.remove()
            shutil.rmtree(stack.folder, ignore_errors=True)
            stack.note_file.unlink(missing_ok=True)


if __name__ == "__main__":
    main()
