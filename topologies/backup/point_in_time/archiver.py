"""Archives append-only files inside a stack's backup agent: one thread copies them, two others store them in the repository.

Each kind of work repeats its own failures, less and less often. A thread that breaks ends the process, and Docker starts the
agent again: it continues from the repository and the volume.
"""

import json
import os
import threading
import time
import traceback
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from datetime import timedelta
from functools import partial
from typing import Any

from topologies.backup.agent.retries import Retry
from topologies.backup.docker_objects import LOCAL
from topologies.backup.job.job_context import JobContext, require_new
from topologies.backup.point_in_time.archive_repository import ArchiveRepository
from topologies.backup.point_in_time.follow_nodes import ARCHIVE, NodeFollower, locked
from topologies.backup.point_in_time.upload import Uploader
from topologies.backup.repository.home import ARCHIVE_BEGINS, ARCHIVE_STATE
from topologies.backup.repository.rest_server import find_archive
from topologies.backup.repository.restic import Repository
from topologies.backup.repository.stale_locks import ARCHIVE_HOSTS, job_is_alive, remove_abandoned_locks
from topologies.errors import Busy, ExitCode, ToolkitError
from topologies.util.progress import Report

SPOOL = ARCHIVE / "agent"
FOLLOW_SECONDS = 0.5
BUSY_TRIES = 5
STORE_SECONDS, REST, LONGEST_REST = 2.0, 2, 5.0
"""New bytes are stored so often. After each time the agent rests REST times as long as it took, so that servers get the processor
of a busy machine; at most LONGEST_REST seconds."""
CACHE = "archive-cache"


def archive_repository(job: JobContext) -> Repository:
    """The archive's own repository, beside that of the backups and with the same password. Raises Unreachable."""
    return find_archive(job.settings.repository if job.settings.is_remote else LOCAL, partial(job.open_repository, cache=CACHE))


@contextmanager
def archiving(job: JobContext, log: Report) -> Iterator[None]:
    """Archive from now on, beside whatever else the agent does."""
    work = ArchiveWorker(job, log)
    with job_is_alive(job.home, hosts=ARCHIVE_HOSTS):
        for lane in (work.follow, work.store, work.store_bases):
            threading.Thread(target=_whole, args=(lane,), name=lane.__name__, daemon=True).start()
        yield


def _whole(lane: Callable[[], None]) -> None:
    try:
        lane()
    except BaseException:
        traceback.print_exc()
        os._exit(ExitCode.BROKEN)


class ArchiveWorker:
    """The three threads, and what went wrong last in each kind of work."""

    def __init__(self, job: JobContext, log: Report) -> None:
        self._job, self._log = job, log
        self._access = job.access()
        self._problems: dict[str, list[str]] = {}
        self._is_standby = False
        self._uploader: Uploader | None = None
        self._slow = threading.Lock()
        noted = job.home.read(ARCHIVE_STATE)
        self._known: dict[str, Any] = {
            "current_until": 0.0,
            "restorable": noted.get("restorable"),
            "owner": noted.get("owner"),
            "repository": noted.get("repository"),
        }
        self._storing = Retry(timedelta(seconds=5), timedelta(minutes=1))
        self._tidying = Retry(timedelta(minutes=1), timedelta(hours=3))
        self._storing_bases = Retry(timedelta(seconds=5), timedelta(minutes=30))

    def follow(self) -> None:
        """Copy what the servers write onto the agent's volume."""
        archiver = NodeFollower(self._access, SPOOL)
        with locked():
            while True:
                began = time.monotonic()
                self._tell("nodes", archiver.step())
                self._is_standby = archiver.is_standby
                time.sleep(max(0.0, began + FOLLOW_SECONDS - time.monotonic()))

    def store(self) -> None:
        """Store what is new in the repository, and remove from it what is not needed any more."""
        while True:
            began = time.monotonic()
            has_more = self.store_once() if self._storing.is_due else False
            if not has_more:
                took = time.monotonic() - began
                time.sleep(max(STORE_SECONDS - took, min(REST * took, LONGEST_REST)))

    def store_once(self) -> bool:
        """One round; says whether there is more to store at once."""
        has_more = False
        try:
            if self._uploader is None:
                self._uploader = self._opened()
            has_more = self._uploader.step()
            self._known = {
                "current_until": self._uploader.current_until,
                "restorable": self._uploader.restorable(),
                "owner": self._access.inventory.owner,
                "repository": self._job.settings.repository,
            }
            self._tell("repository", self._uploader.problems())
            self._storing.succeeded()
        except (ToolkitError, OSError) as error:
            self._uploader = None
            self._tell("repository", [str(error)])
            self._storing.failed()
        else:
            self._try("tidying up", self._tidying, self._uploader.tidy)
        self._note()
        return has_more

    def store_bases(self) -> None:
        """Store bases, and merge small segments."""
        while True:
            if self._uploader is not None:
                self._try("bases", self._storing_bases, self._uploader.store_bases)
            time.sleep(STORE_SECONDS)

    def _try(self, lane: str, retry: Retry, work: Callable[[], None]) -> None:
        """Do something, unless it failed lately."""
        if not retry.is_due:
            return
        try:
            work()
        except (ToolkitError, OSError) as error:
            # Another stack may use the repository; that it stores something just then is no problem.
            if not isinstance(error, Busy) or retry.failures >= BUSY_TRIES:
                self._tell(lane, [str(error)])
            retry.failed()
        else:
            self._tell(lane, [])
            retry.succeeded()

    def _opened(self) -> Uploader:
        home, repository = self._job.home, archive_repository(self._job)
        unlock = partial(remove_abandoned_locks, self._job, repository, ARCHIVE_HOSTS)
        require = partial(require_new, self._known["repository"], self._job.settings, self._job.stack)
        store = ArchiveRepository(repository, self._job.stack, self._access.inventory.owner, unlock, require)
        if home.password_file.exists():
            store.prepare()
        else:
            with home.lock(ARCHIVE_BEGINS):
                self._begin(store, repository)
        if self._slow.acquire(blocking=False):  # else a base is just being stored, with a lock of its own
            try:
                store.unlock()
                if self._known["restorable"] and not self._known["owner"]:  # noted by an earlier release
                    store.adopt_unowned()
            finally:
                self._slow.release()
        shards = {node.name: node.shard for node in self._access.inventory.data_nodes}
        keep_seconds = self._job.settings.retention.point_in_time_hours * 3600
        return Uploader(store, SPOOL, shards, keep_seconds, self._slow)

    def _begin(self, store: ArchiveRepository, archive: Repository) -> None:
        """Make a password, unless one of the repositories exists and has another one; then make the archive's repository."""
        with self._job.home.ensured_password():
            for repository in (self._job.repository, archive):
                repository.exists()
        store.prepare()  # whatever happens here, the password stays: the repository may have been made with it

    def _tell(self, lane: str, problems: list[str]) -> None:
        if problems != self._problems.get(lane, []):
            self._log(f"archive ({lane}): {'; '.join(problems) or 'no problems'}")
        self._problems[lane] = problems

    def _note(self) -> None:
        """For `status`: up to when the repository is complete, and what is wrong."""
        problems = [problem for lane in list(self._problems.values()) for problem in lane]
        state = {"at": time.time(), **self._known, "problems": problems, "is_standby": self._is_standby}
        self._job.home.write(ARCHIVE_STATE, json.dumps(state))
