"""The context of a backup job or the agent: its stack, the repository and the backups in it."""

import json
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path

from topologies.backup.docker_objects import LOCAL, repository_volume
from topologies.backup.job.protocol import JobSetup, Watch
from topologies.backup.repository.catalogue import LATEST, MANIFEST_FILE, BackupEntry, entries, find, made_by, with_lost
from topologies.backup.repository.failed_readings import CATALOGUE, FailedReading, FailedReadings
from topologies.backup.repository.folder_owner import give_to_owner
from topologies.backup.repository.home import CA_FILE, IMPORTED, BackupHome
from topologies.backup.repository.manifest import Manifest, missing_snapshots
from topologies.backup.repository.restic import NoRepository, Repository
from topologies.backup.repository.suspect_backups import UNLIMITED_PERCENT, explain_suspect, trusted, with_missing_verdicts
from topologies.errors import CheckFailed, InvalidInput, Unreachable
from topologies.remedies import Remedy, advised, by_hand
from topologies.spec.fields.backup import VOLUME, BackupSettings
from topologies.spec.time_zones import time_zone
from topologies.stack.inventory import Access, Credentials
from topologies.util.progress import Report


class JobContext:
    """Access to one stack's backups. `report` and `watch` send progress to the caller.

    `on_progress` is called whenever a verification has read more data.
    """

    def __init__(
        self,
        setup: JobSetup,
        home: BackupHome,
        report: Report,
        watch: Watch = lambda _: None,
        on_progress: Callable[[], None] = lambda: None,
    ) -> None:
        self.on_progress = on_progress
        self.setup, self.home, self.report, self.watch = setup, home, report, watch
        self.stack, self.owner, self.settings = setup.stack, setup.stack_owner, setup.settings
        self.zone = time_zone(self.settings.time_zone, setup.time_zone_rules)
        location = self.settings.repository if self.settings.is_remote else LOCAL
        self.repository = self.open_repository(location, "cache")
        self.failed_readings = FailedReadings(home, self.settings.repository)

    def open_repository(self, location: str, cache: str) -> Repository:
        """The repository at `location`, with the secrets of this stack; `cache` names a folder in its home."""
        ca_file = None
        if self.settings.ca:
            ca_file = self.home.folder / CA_FILE
            self.home.write(CA_FILE, self.settings.ca)
        home = self.home
        mounted = self.settings.repository if self.settings.is_folder else f"volume {repository_volume(self.stack)}"
        return Repository(location, home.password_file, home.folder / cache, self._secrets, ca_file, self._give_to_owner, mounted)

    def _secrets(self) -> dict[str, str]:
        return {**self.setup.proxy, **self.home.secrets()}

    def _give_to_owner(self) -> None:
        if not self.settings.is_folder:
            return
        try:
            give_to_owner(Path(LOCAL))
        except OSError as error:  # the backup itself is sound
            self.report(f"warning: the owner of {self.settings.repository} cannot read all of its files: {error}")

    def access(self) -> Access:
        """The running stack; raises Unreachable when it is not up."""
        if self.setup.inventory is None:
            raise Unreachable(f"stack {self.stack} is not up", Remedy.UP(self.stack))
        return Access(inventory=self.setup.inventory, credentials=Credentials.of(self.setup.passwords))

    def require_password(self) -> None:
        """Raises Unreachable when this stack has no repository password."""
        if not self.home.password_file.exists():
            raise Unreachable(
                f"stack {self.stack} has no backup yet: there is no repository password",
                Remedy.CREATE_BACKUP(self.stack),
                Remedy.STORE_SECRET(self.stack, "password", when="to use a repository that exists"),
            )

    def require_repository(self) -> None:
        """Raise Unreachable if there is no password or a remote repository is down. restic would retry for 15 minutes."""
        self.require_password()
        if self.settings.is_remote:
            self.repository.exists()

    @contextmanager
    def reading_catalogue(self) -> Iterator[None]:
        """Note whether the repository opens. That is no problem before it has a backup."""
        try:
            yield
        except (Unreachable, NoRepository) as error:
            if self.home.stored_backups(self.settings.repository):
                self.failed_readings.add(CATALOGUE, FailedReading(str(error)))
            raise
        self.failed_readings.lift(CATALOGUE)

    def entries(self) -> list[BackupEntry]:
        self.require_repository()
        stored = self.home.stored_backups(self.settings.repository)  # first: another job may add one meanwhile
        listed = entries(self.repository.snapshots(stack=self.stack), self.stack)
        known = with_lost(listed, stored, self.stack, self.owner)
        if self.settings.max_shrink_percent == UNLIMITED_PERCENT:
            return known
        return with_missing_verdicts(known, self._is_empty)

    def _is_empty(self, entry: BackupEntry) -> bool:
        manifest = self.intact_manifest(entry)
        return manifest is not None and not manifest.keys

    def own_entries(self, known: list[BackupEntry] | None = None) -> list[BackupEntry]:
        """This stack's backups, without those of same-named stacks that share the repository.

        Earlier releases noted no owner. Their backups are this stack's own, unless its key came from another machine.
        """
        unowned = () if self.home.status().get(IMPORTED) else ("",)
        return made_by((self.owner, *unowned), self.entries() if known is None else known)

    def find(self, name: str) -> BackupEntry:
        """A backup by its name. Raises InvalidInput when `latest` is ambiguous: the newest is suspect, or another stack's."""
        known = self.entries()
        found = find(known, name)
        own = [entry for entry in known if entry.owner == self.owner and entry.is_restorable]
        if name == LATEST and own and found.owner != self.owner:
            raise InvalidInput(
                f"the latest backup {found.id} was made by another stack called {self.stack}, which uses the same repository; "
                f"name the one that you mean. This stack's own latest is {own[-1].id}"
            )
        if name == LATEST and found.is_suspect and (earlier := trusted(known, found.owner)):
            raise InvalidInput(
                advised(
                    "the latest ",
                    explain_suspect(self.stack, found.id, self.suspicion(found)),
                    Remedy.RESTORE(self.stack, "--backup", earlier[0].id, when="to restore the last trusted one"),
                )
            )
        return found

    def suspicion(self, entry: BackupEntry) -> str:
        """Why a backup is suspect; empty if it is not."""
        if not entry.is_suspect:
            return ""
        manifest = self.intact_manifest(entry)
        return (manifest.suspicion if manifest else None) or "it is far smaller than an earlier one"

    def intact_manifest(self, entry: BackupEntry) -> Manifest | None:
        """The manifest without its digest; None if it is damaged, which `damage` reports."""
        try:
            return self.manifest(replace(entry, digest=None))
        except CheckFailed:
            return None

    def manifest(self, entry: BackupEntry, uncached: Repository | None = None) -> Manifest | None:
        """Read a backup's manifest, with its digest if it has one; None if there is no manifest.

        Pass `uncached` to bypass the cache. Raises CheckFailed if the manifest is damaged.
        """
        if entry.manifest is None:
            return None
        read = uncached.read_text if uncached else self.text
        with ThreadPoolExecutor(1) as beside:  # each start of restic takes half a second
            digest = beside.submit(read, entry.digest, "digest.json") if entry.digest else None
            found = Manifest.model_validate_json(read(entry.manifest, MANIFEST_FILE))
        return found.model_copy(update={"digest": json.loads(digest.result())}) if digest else found

    def complete_manifest(self, entry: BackupEntry, uncached: Repository | None = None) -> Manifest:
        """As `manifest`, for a complete backup. Raises CheckFailed if the manifest is gone, too."""
        found = self.manifest(entry, uncached)
        if found is None:
            raise CheckFailed(f"the manifest of backup {entry.id} is gone from the repository")
        return found

    def damage(self, entry: BackupEntry) -> str:
        """Why a complete backup is unusable (unreadable manifest, missing snapshots, failed verification); empty if it is not."""
        if not entry.is_restorable:
            return ""
        try:
            found = self.complete_manifest(entry)
        except CheckFailed as error:
            return str(error)
        if missing := missing_snapshots(found, entry.snapshots):
            return "; ".join(missing)
        failure = self.failed_readings.all().get(entry.id)
        if entry.is_refuted or (failure and failure.is_damage):
            return "its last verification failed; verify it again to see why"
        return ""

    def text(self, snapshot: str, file: str) -> str:
        """A small file of the repository. Entries never change, so each is read once."""
        cached = self.home.folder / "manifests" / f"{snapshot}.json"
        if not cached.exists():
            self.home.write(f"manifests/{snapshot}.json", self.repository.read_text(snapshot, file))
        return cached.read_text()

    def found(self, name: str, to_restore: bool = False) -> Manifest:
        """Read a restorable backup's manifest. Raises CheckFailed for missing snapshots, or with `to_restore` for any damage."""
        entry = self.find(name)
        if to_restore and (damage := self.damage(entry)):
            raise CheckFailed(f"backup {entry.id} is damaged: {damage}. Nothing was touched; choose another one with --backup")
        found = self.complete_manifest(entry)
        if missing := missing_snapshots(found, entry.snapshots):
            raise CheckFailed("; ".join(missing) + "; nothing was touched")
        return found


def require_new(known: str | None, settings: BackupSettings, stack: str) -> None:
    """Raises Unreachable when a repository is missing where this stack has used one before (`known`).

    Its disk may not be mounted. A new repository would put backups in the wrong place, and hide that the old ones are gone.
    """
    if settings.repository != VOLUME and settings.repository == known:
        raise Unreachable(
            f"the repository at {settings.repository} is gone, and this stack has used it before; is its disk mounted, is it "
            "the right bucket? Nothing was stored",
            Remedy.DOCKER(None, "restart", f"redis-{stack}-backup-agent", first="bring it back"),
            by_hand("name another folder in backup.repository", when="to begin a new one"),
        )


def ensure_password(job: JobContext) -> bool:
    """Create a password if there is none, and return whether the repository exists. Call it with the lock held.

    Raises Unreachable for a repository with another password. A local repository is not opened when there was a password before:
    that takes restic half a second, and the next command opens it anyway.
    """
    if job.home.password_file.exists() and not job.settings.is_remote:
        return job.repository.is_laid_out()
    with job.home.ensured_password():
        return job.repository.exists()
