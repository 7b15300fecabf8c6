"""Removes locks that killed jobs of this stack left in the repository.

restic writes host and process into a lock, and removes locks of its own host whose process is gone. But each job has a
container, and so a host, of its own, and restic would wait until such a lock is 30 minutes old. Therefore each job that may
lock the repository holds a file named after its host, in the folder that outlives jobs. The kernel releases the file when the
job ends, however it ends. A lock whose host has a released file is abandoned. A host without a file belongs to somebody else,
so only the age of its lock counts.
"""

import contextlib
import fcntl
import socket
import tempfile
from collections.abc import Iterator
from pathlib import Path

from topologies.backup.job.job_context import JobContext
from topologies.backup.repository.home import BackupHome
from topologies.backup.repository.rest_server import rest_request
from topologies.backup.repository.restic import Repository
from topologies.spec.fields.backup import REST
from topologies.util.file_locks import try_lock
from topologies.util.plural import plural

HOSTS, ARCHIVE_HOSTS = "hosts", "archive-hosts"
"""Folders for the files of jobs that lock the backups, and of agents that lock the archive."""


@contextlib.contextmanager
def job_is_alive(home: BackupHome, host: str | None = None, hosts: str = HOSTS) -> Iterator[None]:
    """Show other jobs that the job of this host is alive. Its file stays until `remove_abandoned_locks` finds it."""
    name = host or socket.gethostname()
    (home.folder / hosts).mkdir(mode=0o700, parents=True, exist_ok=True)
    with tempfile.NamedTemporaryFile("w", dir=home.folder, prefix=f".{name}.", delete=False) as held:
        fcntl.flock(held, fcntl.LOCK_EX)
        Path(held.name).replace(home.folder / hosts / name)  # visible only when it is locked
        yield


def ended(home: BackupHome, hosts: str = HOSTS) -> set[str]:
    """The hosts of jobs that have ended since the last call of `remove_abandoned_locks`."""
    found = set()
    for file in (home.folder / hosts).glob("*"):
        with file.open() as held:
            if try_lock(held, shared=True):
                found.add(file.name)
    return found


def remove_abandoned_locks(job: JobContext, repository: Repository | None = None, hosts: str = HOSTS) -> None:
    """Remove the locks of jobs that have ended, and those that restic itself takes for stale.

    Call it with the home's lock held, while this job runs no restic on the repository: locks of its own host are left from
    commands that were killed, or from the time before the agent's container restarted.
    """
    home, repository = job.home, repository or job.repository
    ended_hosts = ended(home, hosts)
    locks = repository.locks() if repository.may_be_locked() else {}
    count = len(locks)
    for name, host in sorted(locks.items()):
        if host in ended_hosts or host == socket.gethostname():
            try:
                is_gone = _remove_lock(repository, name)
            except OSError as error:  # restic names the holder if it matters
                job.report(f"a lock of a killed job was not removed: {error}")
                continue
            if is_gone:
                del locks[name]
    if len(locks) < count:
        job.report(f"removed {plural(count - len(locks), 'lock')} of a killed job")
    if locks:
        repository.unlock()
    for host in ended_hosts - set(locks.values()):
        (home.folder / hosts / host).unlink(missing_ok=True)


def _remove_lock(repository: Repository, name: str) -> bool:
    """Remove one lock, for which restic has no command; returns False for repositories where that is not possible. Raises
    OSError."""
    if repository.location.startswith(REST):
        rest_request(repository, "DELETE", f"locks/{name}")  # an append-only server allows it for locks
    elif repository.is_laid_out():
        (Path(repository.location) / "locks" / name).unlink(missing_ok=True)
    else:
        return False
    return True
