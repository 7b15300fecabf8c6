"""Which operations on a stack exclude each other, and the locks that enforce it.

These are file locks of one machine. The kernel releases them when the process ends, however it ends. The spreaders of a stack
run elsewhere, and learn of a lock through `servers/announcements.py`.
"""

import fcntl
import hashlib
import os
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, ExitStack, contextmanager, nullcontext, suppress
from pathlib import Path
from typing import TYPE_CHECKING

from topologies.errors import Busy
from topologies.paths import state_folder
from topologies.stack.lock_watchers import watchers
from topologies.stack.pulumi_cli.backend import pulumi_home
from topologies.stack.pulumi_cli.pulumi_stack import PulumiStack
from topologies.util.file_locks import try_lock
from topologies.util.progress import Report

if TYPE_CHECKING:
    from topologies.stack.stack import Stack

UPDATE = "update"
"""Whatever changes a stack through Pulumi: `up`, `down`, each phase of a rotation."""
RESTORE = "restore"
MIGRATION = "migration"
RESHARD = "reshard"
REPAIR = "repair"
SWITCHOVER = "switchover"
DRILL = "drill"
ROTATION = "rotation"
DIGEST = "digest"
REHEARSAL = "rehearsal"

EXCLUDES: dict[str, tuple[str, ...]] = {
    UPDATE: (RESTORE, MIGRATION, RESHARD, REPAIR, SWITCHOVER, DRILL),
    RESTORE: (UPDATE, MIGRATION, RESHARD, REPAIR, SWITCHOVER, DRILL),
    # A migration and a reshard follow a new primary, and may run for hours: a switchover need not wait for them.
    MIGRATION: (UPDATE, RESTORE, RESHARD, REPAIR, DRILL),
    RESHARD: (UPDATE, RESTORE, MIGRATION, REPAIR, DRILL),
    REPAIR: (UPDATE, RESTORE, MIGRATION, RESHARD, SWITCHOVER, DRILL),
    SWITCHOVER: (UPDATE, RESTORE, REPAIR, DRILL),
    DRILL: (UPDATE, RESTORE, MIGRATION, RESHARD, REPAIR, SWITCHOVER),
    # A grace period may last days, so a rotation holds UPDATE only while it carries out a phase.
    ROTATION: (),
    DIGEST: (),
    REHEARSAL: (),
}
"""What cannot run beside an operation, apart from a second one of its kind. docs/guide/team.md shows it to users."""
ANNOUNCED = (UPDATE, RESTORE, MIGRATION, RESHARD, REPAIR, SWITCHOVER)
"""Operations during which no spreader moves a primary. A drill announces itself, unless the spreaders are what it tests."""

OWN_DRILL = "REDIS_TOPOLOGIES_OWN_DRILL"
"""Environment variable: the stack whose drill this process is a part of. A drill runs updates and restores itself."""
LOCKS = "redis-topologies-locks"


class Locks:
    """The locks of the stack `name`, which Pulumi's stack `home` holds. A throwaway stack has no home and no `stack`."""

    def __init__(
        self,
        name: str,
        home: PulumiStack | None = None,
        announce: Callable[[], AbstractContextManager[None]] = nullcontext,
        stack: "Stack | None" = None,
    ) -> None:
        self._stack = stack
        self._name = name
        self._announce = announce
        self._home = home
        self._is_in_own_drill = os.environ.get(OWN_DRILL) == name

    @property
    def folder(self) -> Path:
        """One folder for each backend, so that all clones and projects that use it share the locks."""
        if self._home is None:
            return state_folder() / LOCKS
        if backend := self._home.workspace.backend_folder:
            return backend / ".pulumi" / LOCKS
        url = self._home.workspace.backend_name.rstrip("/")
        return pulumi_home() / LOCKS / hashlib.sha256(url.encode()).hexdigest()[:12]

    @contextmanager
    def hold(self, task: str, waiting: Report | None = None, within: str | None = None) -> Iterator[None]:
        """Hold the lock for `task`. Raises Busy while the same task runs, or one that it `EXCLUDES`.

        With `waiting`, calls that with a message and waits for the lock. `within` is an operation that this one is a part of.
        """
        with ExitStack() as held:
            while True:
                with self._entrance():
                    running = self._running((task, *self._rivals(task, within)))
                    if running is None:
                        held.enter_context(_file_lock(self._path(task)))
                        break
                if waiting is None:
                    raise self._busy(running)
                waiting(f"{self._is_running(running)}: waiting until it has ended")
                with suppress(FileNotFoundError), self._path(running).open() as file:
                    fcntl.flock(file, fcntl.LOCK_SH)
            self._require_no_pulumi(task, within)
            if task == DRILL:
                held.enter_context(self._as_own_drill())
            if self._home:
                self._home.forget()  # the previous holder may have changed the stack
            if self._stack:
                for watcher in watchers:
                    watcher(self._stack, task)
            if task in ANNOUNCED:
                held.enter_context(self._announce())
            yield

    def require_no_rival(self, task: str) -> None:
        """Raises Busy while something runs that `task` excludes; takes no lock.

        For a refusal before long preparations, and for the Pulumi program, which also runs under a plain `pulumi up`.
        """
        self.require_none(*self._rivals(task))
        self._require_no_pulumi(task)

    def require_none(self, *tasks: str) -> None:
        """Raises Busy while a process of this machine has the lock for one of `tasks`."""
        with self._entrance():
            if running := self._running(tasks):
                raise self._busy(running)

    def _rivals(self, task: str, within: str | None = None) -> tuple[str, ...]:
        own = (within, DRILL if self._is_in_own_drill else None)
        return tuple(rival for rival in EXCLUDES[task] if rival not in own)

    def _require_no_pulumi(self, task: str, within: str | None = None) -> None:
        """A plain `pulumi up` holds only Pulumi's own lock, and so does an update whose command was killed."""
        if self._home and UPDATE in self._rivals(task, within):
            self._home.require_no_update(self._name)

    def _is_running(self, task: str) -> str:
        return f"another {task} of stack {self._name} is running on this machine"

    def _busy(self, task: str) -> Busy:
        return Busy(f"{self._is_running(task)}; wait until it has ended, then try again")

    @contextmanager
    def _as_own_drill(self) -> Iterator[None]:
        """Let this process, and the commands and Pulumi programs that it starts for the stack, pass the drill's lock."""
        variables = self._home.variables if self._home else {}
        self._is_in_own_drill, variables[OWN_DRILL] = True, self._name
        try:
            yield
        finally:
            self._is_in_own_drill = False
            del variables[OWN_DRILL]

    def _path(self, task: str) -> Path:
        return self.folder / f"{self._name}.{task}.lock"

    @contextmanager
    def _entrance(self) -> Iterator[None]:
        """Makes looking at the locks and taking one a single step: of two rivals that start together, exactly one runs."""
        self.folder.mkdir(mode=0o700, parents=True, exist_ok=True)
        with _file_lock(self._path("entrance")):
            yield

    def _running(self, tasks: tuple[str, ...]) -> str | None:
        """The first of `tasks` whose lock is held."""
        for task in tasks:
            with suppress(FileNotFoundError), self._path(task).open() as file:
                if not try_lock(file, shared=True):
                    return task
        return None


@contextmanager
def _file_lock(path: Path) -> Iterator[None]:
    """Wait for a lock file and hold it; it is removed afterwards."""
    while True:
        with path.open("a") as file:
            fcntl.flock(file, fcntl.LOCK_EX)
            if not _is_current(path, file.fileno()):
                continue  # the previous holder has removed the file
            try:
                yield
            finally:
                path.unlink(missing_ok=True)
            return


def _is_current(path: Path, descriptor: int) -> bool:
    """Whether an open file is still the one with this name."""
    try:
        return path.stat().st_ino == os.fstat(descriptor).st_ino
    except FileNotFoundError:
        return False
