"""Which operations on a stack exclude each other, and the one function that takes their locks.

These are file locks of one machine. The kernel releases them when the process ends, however it ends.
"""

import fcntl
import hashlib
import os
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path

from topologies.errors import Busy
from topologies.stack.other_project import project_folder
from topologies.stack.ownership import backend_folder, backend_url, pulumi_home, without_login
from topologies.stack.pulumi_processes import locks_of, require_dead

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
"""What cannot run beside an operation, apart from a second one of its kind. docs/guide/locks.md shows it to users."""

OWN_DRILL = "REDIS_TOPOLOGIES_OWN_DRILL"
"""Environment variable: the stack whose drill this process is a part of. A drill runs updates and restores itself."""
LOCKS = "redis-topologies-locks"


def lock_folder() -> Path:
    """One folder for each backend, so that all clones and projects that use it share the locks."""
    project = project_folder()
    url = backend_url(project)
    if backend := backend_folder(url, project):
        return backend / ".pulumi" / LOCKS
    return pulumi_home() / LOCKS / hashlib.sha256(without_login(url).rstrip("/").encode()).hexdigest()[:12]


@contextmanager
def alone(stack: str, task: str, waiting: Callable[[str], None] | None = None, within: str | None = None) -> Iterator[None]:
    """Hold the lock for `task` of a stack. Raises Busy while the same task runs, or one that it `EXCLUDES`.

    With `waiting`, calls that with a message and waits for the lock. `within` is an operation that this one is a part of.
    """
    with ExitStack() as held:
        while True:
            with _entrance(stack):
                running = _running(stack, (task, *_rivals(stack, task, within)))
                if running is None:
                    held.enter_context(_file_lock(stack, task))
                    break
            if waiting is None:
                raise _busy(stack, running)
            waiting(f"{_is_running(stack, running)}: waiting until it has ended")
            with suppress(FileNotFoundError), _path(stack, running).open() as file:
                fcntl.flock(file, fcntl.LOCK_SH)
        _require_no_pulumi(stack, task, within)
        if task == DRILL:
            held.enter_context(_as_own_drill(stack))
        yield


def require_no_rival(stack: str, task: str) -> None:
    """Raises Busy while something runs that `task` excludes; takes no lock.

    For a refusal before long preparations, and for the Pulumi program, which also runs under a plain `pulumi up`.
    """
    require_none(stack, *_rivals(stack, task))
    _require_no_pulumi(stack, task)


def require_none(stack: str, *tasks: str) -> None:
    """Raises Busy while a process of this machine has the lock for one of `tasks`."""
    with _entrance(stack):
        if running := _running(stack, tasks):
            raise _busy(stack, running)


def _rivals(stack: str, task: str, within: str | None = None) -> tuple[str, ...]:
    own = (within, DRILL if os.environ.get(OWN_DRILL) == stack else None)
    return tuple(rival for rival in EXCLUDES[task] if rival not in own)


def _require_no_pulumi(stack: str, task: str, within: str | None = None) -> None:
    """A plain `pulumi up` holds only Pulumi's own lock, and so does an update whose command was killed."""
    if UPDATE in _rivals(stack, task, within):
        require_dead(stack, locks_of(stack))


def _is_running(stack: str, task: str) -> str:
    return f"another {task} of stack {stack} is running on this machine"


def _busy(stack: str, task: str) -> Busy:
    return Busy(f"{_is_running(stack, task)}; wait until it has ended, then try again")


@contextmanager
def _as_own_drill(stack: str) -> Iterator[None]:
    outer = os.environ.get(OWN_DRILL)
    os.environ[OWN_DRILL] = stack
    try:
        yield
    finally:
        if outer is None:
            del os.environ[OWN_DRILL]
        else:
            os.environ[OWN_DRILL] = outer


# ---- lock files -------------------------------------------------------------------------------------------------------------


def _path(stack: str, name: str) -> Path:
    return lock_folder() / f"{stack}.{name}.lock"


@contextmanager
def _entrance(stack: str) -> Iterator[None]:
    """Makes looking at the locks and taking one a single step: of two rivals that start together, exactly one runs."""
    lock_folder().mkdir(mode=0o700, parents=True, exist_ok=True)
    with _file_lock(stack, "entrance"):
        yield


def _running(stack: str, tasks: tuple[str, ...]) -> str | None:
    """The first of `tasks` whose lock is held."""
    for task in tasks:
        try:
            with _path(stack, task).open() as file:
                fcntl.flock(file, fcntl.LOCK_SH | fcntl.LOCK_NB)
        except FileNotFoundError:
            continue
        except BlockingIOError:
            return task
    return None


@contextmanager
def _file_lock(stack: str, name: str) -> Iterator[None]:
    """Wait for a lock file and hold it; it is removed afterwards."""
    path = _path(stack, name)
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
