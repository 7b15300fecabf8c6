"""The folder on a stack's backup volume that outlives jobs: password, secrets, notes, restic's cache, and the lock of jobs."""

import contextlib
import fcntl
import hashlib
import itertools
import json
import secrets
import time
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import Any

from topologies.backup.docker_objects import HOME
from topologies.backup.repository.manifest import make_id
from topologies.backup.repository.restic import GENERATED_PASSWORD, SSH_KEY, SSH_KNOWN_HOSTS
from topologies.errors import Busy, InvalidInput, ToolkitError
from topologies.util.drafts import write_whole
from topologies.util.file_locks import try_lock
from topologies.util.waiting import Deadline

BEGUN = "begun"
"""Note: a backup or a prune has begun and not ended well, so it may have left data in the repository."""
IMPORTED = "imported"
"""Note: the password came from another machine, with an exported key."""
STORED = "stored"
"""Note: the backups that were made and not pruned, with their `backup.repository`. A repository cannot tell what it has lost."""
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
ARCHIVE_STATE = "archive.json"
"""What `status` tells of the archive."""
ARCHIVE_BEGINS = "archive"
"""What the archive of a new stack locks the repository for."""
ARCHIVE_BEGINS_SECONDS = 60.0
ALIVE = Path("/tmp/alive")  # noqa: S108 - the container's own
"""The agent touches it at each look at the clock, and while data moves. It is gone when the container starts again."""
SECRET_NAMES = (
    "AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_SESSION_TOKEN", "AWS_DEFAULT_REGION", "RESTIC_REST_USERNAME",
    "RESTIC_REST_PASSWORD", "AZURE_ACCOUNT_NAME", "AZURE_ACCOUNT_KEY", "GOOGLE_PROJECT_ID", "B2_ACCOUNT_ID", "B2_ACCOUNT_KEY",
)  # fmt: skip
FILE_SECRETS = {"SSH_KEY": SSH_KEY, "SSH_KNOWN_HOSTS": SSH_KNOWN_HOSTS}
"""Secrets that SSH reads from files."""


class BackupHome:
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
            password = secrets.token_hex(PASSWORD_BYTES)
            self.write(GENERATED_PASSWORD, hashlib.sha256(password.encode()).hexdigest())
            self.write(PASSWORD, password)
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
        with self.changed_status() as status:
            status.update(what)

    @contextlib.contextmanager
    def changed_status(self) -> Iterator[dict[str, Any]]:
        """The notes of jobs, to be changed within the context. Jobs that do not hold the lock write notes, too."""
        with (self.folder / f"{STATUS}.lock").open("a") as file:
            fcntl.flock(file, fcntl.LOCK_EX)
            status = self.status()
            yield status
            self.write(STATUS, json.dumps(status))

    def stored_backups(self, repository: str) -> list[str]:
        """The backups that this `backup.repository` must hold."""
        status = self.status()
        if stored := status.get(STORED):
            return list(stored["backups"]) if stored["repository"] == repository else []
        newest = status.get("last_success")  # releases up to 0.9 noted no others
        return [newest["id"]] if newest and status.get("repository") == repository else []

    def note_stored(self, repository: str, backups: Iterable[str]) -> None:
        self.note(**{STORED: {"repository": repository, "backups": sorted(set(backups))}})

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
        write_whole(target, text, mode=0o600)

    @contextlib.contextmanager
    def lock(self, what: str) -> Iterator[None]:
        """Keep other jobs from changing the repository; raises Busy naming the job that holds the lock.

        The archive of a new stack is waited for: it begins right after `up`, and holds the lock for seconds.
        """
        deadline = Deadline("the lock of the backups", ARCHIVE_BEGINS_SECONDS)
        with (self.folder / "lock").open("a+") as file:
            while not try_lock(file):
                file.seek(0)
                holder = file.read()
                if holder != ARCHIVE_BEGINS or not deadline.pause(holder):
                    raise Busy(f"another job is at work on these backups ({holder or 'unknown'}); try again when it has ended")
            file.seek(0)
            file.truncate()
            file.write(what)
            file.flush()
            yield
