"""What a backup job works with: its request, the repository, and a folder that outlives the containers of jobs."""

import contextlib
import fcntl
import itertools
import json
import os
import secrets
import time
from collections.abc import Callable, Iterator, Mapping
from pathlib import Path
from typing import IO, Any

from topologies.backup.repository.catalogue import LATEST, MANIFEST_FILE, BackupEntry, entries, find, made_by
from topologies.backup.repository.manifest import Manifest, make_id, missing_snapshots
from topologies.backup.repository.restic import SSH_KEY, SSH_KNOWN_HOSTS, Repository
from topologies.errors import Busy, CheckFailed, InvalidInput, ToolkitError, Unreachable
from topologies.spec.fields.backup import VOLUME, BackupSettings
from topologies.spec.time_zones import time_zone
from topologies.stack.inventory import Access, Credentials, Inventory

HOME = Path("/backup")
LOCAL = "/repository"
FILES = Path("/files")
"""In a job that writes files for scratch servers: the volume for them."""
HALFWAY = "halfway"
"""Event of a job that has prepared everything, and waits for a confirmation before it changes anything."""
EXCHANGED = "exchanged"
"""Event of a job that has put files into the place of others: the nodes may start, while the job's container ends."""
WORKING = "working"
"""Event that a job sends all the time, so that its caller notices when it hangs."""
BEGUN = "begun"
"""Note: a run has begun and not ended well, so it may have left entries in the repository."""
IMPORTED = "imported"
"""Note: the password came from another machine, with an exported key."""
PASSWORD = "password"  # noqa: S105 - a file's name
FORMER_PASSWORD = f"{PASSWORD}.former-"
"""The beginning of a file's name; a number follows."""
PASSWORD_BYTES = 32
CA_FILE = "ca.pem"
SECRETS_FILE = "secrets.json"
STATUS = "status.json"
RESTORES = "restores.json"
"""When each backup was restored last. A restore that was interrupted needs its backup again."""
AGENT_STATE = "agent.json"
"""The agent's own notes, apart from those of jobs, so that neither overwrites the other."""
ARCHIVE_BEGINS = "archive"
"""What the archive of a new stack locks the repository for."""
ARCHIVE_BEGINS_SECONDS = 60.0
POLL_SECONDS = 0.2
ALIVE = Path("/tmp/alive")  # noqa: S108 - the container's own
"""The agent touches it at each look at the clock. It is gone when the container starts again."""
SECRET_NAMES = (
    "AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_SESSION_TOKEN", "AWS_DEFAULT_REGION", "RESTIC_REST_USERNAME",
    "RESTIC_REST_PASSWORD", "AZURE_ACCOUNT_NAME", "AZURE_ACCOUNT_KEY", "GOOGLE_PROJECT_ID", "B2_ACCOUNT_ID", "B2_ACCOUNT_KEY",
)  # fmt: skip
FILE_SECRETS = {"SSH_KEY": SSH_KEY, "SSH_KNOWN_HOSTS": SSH_KNOWN_HOSTS}
"""Secrets that SSH reads from files."""


class BackupHome:
    """The folder on the volume of a stack's backups: password, secrets, notes, restic's cache."""

    def __init__(self, folder: Path = HOME) -> None:
        self.folder = folder

    @property
    def password_file(self) -> Path:
        return self.folder / PASSWORD

    def password(self) -> str | None:
        """The repository's password, or None."""
        return self.password_file.read_text() if self.password_file.exists() else None

    def secrets(self) -> dict[str, str]:
        """Further secrets by the name under which restic expects them."""
        return self.read(SECRETS_FILE)

    def all_secrets(self) -> dict[str, str]:
        """The secrets in files as well."""
        files = {name: self.folder / file for name, file in FILE_SECRETS.items()}
        return {**self.secrets(), **{name: file.read_text() for name, file in files.items() if file.exists()}}

    def store_secret(self, name: str, value: str) -> None:
        """Store a secret; raises InvalidInput for an unknown name or an empty value. Call it with the lock held."""
        if name in FILE_SECRETS and value.strip():
            self.write(FILE_SECRETS[name], value.strip() + "\n")
            return
        if not value.strip() or "\n" in value.strip():
            raise InvalidInput(f"the value of {name} has to be one line on standard input, and not empty")
        if name == PASSWORD:
            if (former := self.password()) not in (None, value.strip()):
                self.keep_former_password(str(former))
            self.write(PASSWORD, value.strip())
        elif name in SECRET_NAMES:
            self.write(SECRETS_FILE, json.dumps({**self.secrets(), name: value.strip()}))
        else:
            raise InvalidInput(f"there is no secret {name}; use one of {', '.join((PASSWORD, *SECRET_NAMES, *FILE_SECRETS))}")

    def former_passwords(self) -> dict[str, str]:
        """Each password that was replaced, by the name of its file."""
        return {file.name: file.read_text() for file in sorted(self.folder.glob(f"{FORMER_PASSWORD}*"))}

    def keep_former_password(self, password: str) -> None:
        """Keep a password that is replaced: nothing else may open the backups in a repository that the stack used before."""
        known = self.former_passwords()
        if password not in known.values():
            names = (f"{FORMER_PASSWORD}{number}" for number in itertools.count(1))
            self.write(next(name for name in names if name not in known), password)

    @contextlib.contextmanager
    def ensured_password(self) -> Iterator[None]:
        """Make a password if there is none, and drop it when the context fails: a repository that existed before has another one.

        Call it with the lock held.
        """
        fresh = not self.password_file.exists()
        if fresh:
            self.write(PASSWORD, secrets.token_hex(PASSWORD_BYTES))
        try:
            yield
        except ToolkitError:
            if fresh:
                self.password_file.unlink()
            raise

    def status(self) -> dict[str, Any]:
        """What jobs noted last: times and ids, no secrets."""
        return self.read(STATUS)

    def note(self, **what: object) -> None:
        """Add to the notes of jobs."""
        self.write(STATUS, json.dumps({**self.status(), **what}))

    def note_restore(self, backup: str) -> None:
        """Note that a backup is restored now, so that it is not pruned for a while."""
        self.write(RESTORES, json.dumps({**self.read(RESTORES), backup: time.time()}))

    def restored_since(self, since: float) -> set[str]:
        """The backups that were restored after a Unix time."""
        return {backup for backup, at in self.read(RESTORES).items() if at > since}

    def next_id(self) -> str:
        """The name of a backup that begins now. Call it with the lock held."""
        known = self.status()
        name = make_id(time.time(), known.get("last_id") or (known.get("last_success") or {}).get("id"))
        self.note(last_id=name)
        return name

    def read(self, name: str) -> dict[str, Any]:
        """A JSON file; empty when it is missing, or damaged by a power cut."""
        try:
            found = json.loads((self.folder / name).read_text())
        except (OSError, ValueError):
            return {}
        return found if isinstance(found, dict) else {}

    def write(self, name: str, text: str) -> None:
        """Write a file for its owner alone, completely or not at all."""
        target = self.folder / name
        target.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
        draft = target.with_name(f".{target.name}.{os.getpid()}")
        draft.touch(mode=0o600)
        with draft.open("w") as file:
            file.write(text)
            file.flush()
            os.fsync(file.fileno())
        draft.replace(target)

    @contextlib.contextmanager
    def lock(self, what: str) -> Iterator[None]:
        """Keep other jobs from changing the repository; raises Busy naming the job that holds the lock.

        The archive of a new stack is waited for: it begins right after `up`, and holds the lock for seconds.
        """
        deadline = time.monotonic() + ARCHIVE_BEGINS_SECONDS
        with (self.folder / "lock").open("a+") as file:
            while not _locks(file):
                file.seek(0)
                holder = file.read()
                if holder != ARCHIVE_BEGINS or time.monotonic() > deadline:
                    raise Busy(f"another job is at work on these backups ({holder or 'unknown'}); try again when it has ended")
                time.sleep(POLL_SECONDS)
            file.seek(0)
            file.truncate()
            file.write(what)
            file.flush()
            yield


def _locks(file: IO[str]) -> bool:
    try:
        fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except OSError:
        return False
    return True


class JobContext:
    """One request to a job: its stack, the repository, and `report`, which sends events to the caller."""

    def __init__(self, request: Mapping[str, Any], home: BackupHome, report: Callable[[dict[str, object]], None]) -> None:
        self.request = request
        self.home = home
        self.report = report
        self.stack = str(request["stack"])
        self.settings = BackupSettings.model_validate(request["settings"])
        self.zone = time_zone(self.settings.time_zone, request.get("time_zone_rules"))
        location = self.settings.repository if self.settings.is_remote else LOCAL
        self.repository = self.open_repository(location, "cache")

    def open_repository(self, location: str, cache: str) -> Repository:
        """The repository at `place`, with the secrets of this stack; `cache` names a folder in its home."""
        ca_file = None
        if self.settings.ca:
            ca_file = self.home.folder / CA_FILE
            self.home.write(CA_FILE, self.settings.ca)
        return Repository(location, self.home.password_file, self.home.folder / cache, self.home.secrets, ca_file)

    def access(self) -> Access:
        """The running stack; raises Unreachable when the request came without one."""
        if not self.request.get("inventory"):
            raise Unreachable(f"stack {self.stack} is not up; run `redis-topologies up --stack {self.stack}`")
        inventory = Inventory.model_validate(self.request["inventory"])
        return Access(inventory=inventory, credentials=Credentials.of(self.request["passwords"]))

    def require_password(self) -> None:
        """Raises Unreachable when this stack has no repository password."""
        if not self.home.password_file.exists():
            raise Unreachable(
                f"stack {self.stack} has no backup yet: there is no repository password. "
                "`redis-topologies backup create` makes one; "
                "for a repository that exists, store its password first: redis-topologies backup secret password"
            )

    def require_repository(self) -> None:
        """Raises Unreachable without a password, and when a remote repository does not answer, for which restic itself would
        try for 15 minutes."""
        self.require_password()
        if self.settings.is_remote:
            self.repository.exists()

    def entries(self) -> list[BackupEntry]:
        self.require_repository()
        return entries(self.repository.snapshots(stack=self.stack), self.stack)

    @property
    def owner(self) -> str:
        """The owner id of the stack, also when it is not up; empty when only the key of its backups is known."""
        return str(self.request.get("stack_owner", ""))

    def own_entries(self) -> list[BackupEntry]:
        """The backups of this very stack, without those of others of its name that use the repository too.

        Earlier releases noted no owner. Their backups are this stack's own, unless its key came from another machine.
        """
        unowned = () if self.home.status().get(IMPORTED) else ("",)
        return made_by((self.owner, *unowned), self.entries())

    def find(self, name: str) -> BackupEntry:
        """A backup by its name. Raises InvalidInput when the `latest` is that of another stack, and this one has some, too."""
        known = self.entries()
        found = find(known, name)
        own = [entry for entry in known if entry.owner == self.owner and entry.is_restorable]
        if name == LATEST and own and found.owner != self.owner:
            raise InvalidInput(
                f"the latest backup {found.id} was made by another stack called {self.stack}, which uses the same repository; "
                f"name the one that you mean. This stack's own latest is {own[-1].id}"
            )
        return found

    def manifest(self, entry: BackupEntry, uncached: Repository | None = None) -> Manifest | None:
        """The manifest of a backup, with its digest if there is one; None without a manifest. It is read from `uncached` if
        given, else perhaps from the cache. Raises CheckFailed when it is damaged."""
        if entry.manifest is None:
            return None
        read = uncached.read_text if uncached else self._text
        found = Manifest.model_validate_json(read(entry.manifest, MANIFEST_FILE))
        if entry.digest is None:
            return found
        return found.model_copy(update={"digest": json.loads(read(entry.digest, "digest.json"))})

    def damage(self, entry: BackupEntry) -> str:
        """Why a complete backup is not usable: its manifest is unreadable, snapshots are missing, or its last verification
        failed. Empty when nothing is wrong."""
        if not entry.is_restorable:
            return ""
        try:
            found = self.manifest(entry)
        except CheckFailed as error:
            return str(error)
        assert found is not None  # noqa: S101 - restorable ones have one
        missing = "; ".join(missing_snapshots(found, entry.snapshots))
        return missing or ("its last verification failed; verify it again to see why" if entry.is_refuted else "")

    def _text(self, snapshot: str, file: str) -> str:
        """A small file of the repository. Entries never change, so each is read once."""
        cached = self.home.folder / "manifests" / f"{snapshot}.json"
        if not cached.exists():
            self.home.write(f"manifests/{snapshot}.json", self.repository.read_text(snapshot, file))
        return cached.read_text()

    def found(self, name: str, to_restore: bool = False) -> Manifest:
        """The manifest of a restorable backup; raises CheckFailed when snapshots are missing, and `to_restore` for any damage."""
        entry = self.find(name)
        if to_restore and (damage := self.damage(entry)):
            raise CheckFailed(f"backup {entry.id} is damaged: {damage}. Nothing was touched; choose another one with --from")
        found = self.manifest(entry)
        assert found is not None  # noqa: S101 - restorable ones have one
        if missing := missing_snapshots(found, entry.snapshots):
            raise CheckFailed("; ".join(missing) + "; nothing was touched")
        return found


def require_new(known: str | None, settings: BackupSettings, stack: str) -> None:
    """Raises Unreachable when a repository is missing where this stack has used one before (`known`).

    Its disk may not be mounted. A new one would take backups that nobody finds, and hide that the others are gone.
    """
    if settings.repository != VOLUME and settings.repository == known:
        raise Unreachable(
            f"the repository at {settings.repository} is gone, and this stack has used it before; is its disk mounted, is it the "
            f"right bucket? Bring it back, then `docker restart redis-{stack}-backup-agent`. To begin a new one, name another "
            "folder in backup.repository. Nothing was stored"
        )


def ensure_password(job: JobContext) -> bool:
    """Make a password if there is none; returns whether there is a repository that it opens. Call it with the lock held.

    Raises Unreachable for a repository with another password. A local repository is not opened when there was a password before:
    that takes restic half a second, and the next command opens it anyway.
    """
    if job.home.password_file.exists() and not job.settings.is_remote:
        return job.repository.is_laid_out()
    with job.home.ensured_password():
        return job.repository.exists()
