"""Runs restic on one repository, and translates its failures.

Used in the containers of jobs and agents. The password and other secrets reach restic by file and environment, never as
arguments. Exit codes: https://restic.readthedocs.io/en/stable/075_scripting.html.
"""

import contextlib
import hashlib
import json
import os
import re
import signal
import subprocess
import tempfile
import threading
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime
from pathlib import Path
from types import TracebackType
from typing import Any, Self

from topologies.backup.docker_objects import LOCAL
from topologies.backup.job.resource_limits import is_left_to_servers
from topologies.backup.repository.key_file import key_file
from topologies.errors import Busy, CheckFailed, ToolkitError, Unreachable
from topologies.remedies import Remedy, advised, guide
from topologies.spec.fields.backup import SFTP
from topologies.util.drafts import replacing

NO_REPOSITORY, LOCKED, WRONG_PASSWORD = 10, 11, 12
NO_BUCKET = "bucket does not exist"
"""An object store's error that restic retries in every command but `init`."""
LOCK_PATIENCE = "30s"
"""How long a command waits for another process that has locked the repository."""
REACH_SECONDS = 30.0
"""Timeout for the first command. restic itself retries an unreachable server for 15 minutes."""
PIPE_BYTES = 1 << 20
"""Large pipes save switches between reader and writer. They have this size from the start: some kernels (CVE-2023-52672) never
wake a writer whose full pipe is enlarged."""
HOST = "redis-topologies"
SSH_KEY, SSH_KNOWN_HOSTS = "ssh_key", "ssh_known_hosts"
"""Files beside the password file, for SFTP. A host with an unknown key is refused."""
GENERATED_PASSWORD = "generated-password"  # noqa: S105 - a file's name
"""A file beside the password file, with the SHA-256 of the last password that the toolkit itself has generated."""
READING = ("dump", "check")
"""Commands whose failure means damage if the repository answers."""
INTERRUPTED = 130
_CHATTER = ("repository ", "created new cache", "using temporary", "The repository contains damaged", "These damaged files",
            "Damaged pack files", "restic repair", "Fatal: repository contains errors")  # fmt: skip
"""Lines of restic's output to omit from errors. They include its advice to repair, because a repair discards data."""


class NoRepository(ToolkitError):
    """There is no repository at that location yet."""


@dataclass(frozen=True)
class RepositoryEntry:
    """An entry of a repository, which restic calls a snapshot."""

    id: str
    time: datetime
    tags: Mapping[str, str]


class Repository:
    """One restic repository.

    `secrets` returns further environment variables (object store, REST server) each time, because they may be stored later.
    `cache` is restic's cache folder. `ca_file` holds the certificates with which the server is checked, instead of the system's.
    `after_write` is called after each command that may have created files, even if it failed. `mounted` is the user's name for
    the folder or volume that a container sees at LOCAL.
    """

    def __init__(
        self, location: str, password_file: Path, cache: Path | None, secrets: Callable[[], Mapping[str, str]] = dict[str, str],
        ca_file: Path | None = None, after_write: Callable[[], None] = lambda: None, mounted: str = LOCAL,
    ) -> None:  # fmt: skip
        self.location = location
        self.ca_file = ca_file
        self.after_write = after_write
        self._password_file, self._cache, self._secrets = password_file, cache, secrets
        self._mounted = mounted

    @property
    def place(self) -> str:
        """The location for messages."""
        return self._as_user_knows(self.location)

    def _as_user_knows(self, text: str) -> str:
        return re.sub(rf"(?<!\S){LOCAL}\b", lambda _: self._mounted, text)

    def secret(self, name: str) -> str:
        """One of the `secrets`; empty when it is not stored."""
        return self._secrets().get(name, "")

    def without_cache(self) -> "Repository":
        """The same repository without restic's cache, which would hide damage."""
        return Repository(self.location, self._password_file, None, self._secrets, self.ca_file, self.after_write, self._mounted)

    @property
    def _environment(self) -> dict[str, str]:
        return {
            **{name: os.environ[name] for name in ("PATH", "HOME", "TMPDIR", "SSL_CERT_FILE") if name in os.environ},
            **self._secrets(),
            "RESTIC_REPOSITORY": self.location,
            "RESTIC_PASSWORD_FILE": str(self._password_file),
            **({"RESTIC_CACHE_DIR": str(self._cache)} if self._cache else {}),
            **({"RESTIC_CACERT": str(self.ca_file)} if self.ca_file else {}),
            "RESTIC_PROGRESS_FPS": "0.2",
        }

    def exists(self) -> bool:
        """Whether there is a repository. Raises Unreachable when the password does not open it, or when it does not answer."""
        try:
            self.run("cat", "config", "--no-lock", seconds=REACH_SECONDS)
        except NoRepository:
            return False
        return True

    def answers(self) -> bool:
        """Whether the repository can be opened right now."""
        try:
            return self.without_cache().exists()
        except ToolkitError:
            return False

    def is_laid_out(self) -> bool:
        """Whether a local folder holds a repository."""
        return (Path(self.location) / "config").is_file()

    def may_be_locked(self) -> bool:
        """False only for a local repository without locks. A remote one cannot be checked without restic."""
        locks = Path(self.location) / "locks"
        return not locks.is_dir() or any(locks.iterdir())

    @property
    def waiting_folder(self) -> Path | None:
        """Where data waits on the Docker host's disk for a repository that may be slow; None for one on that disk."""
        return None if self._is_on_docker_disk() else self._password_file.parent

    def _is_on_docker_disk(self) -> bool:
        return self.is_laid_out() and Path(self.location).stat().st_dev == self._password_file.parent.stat().st_dev

    def require_room(self) -> None:
        """Raise Unreachable if a local repository shares the servers' disk and only their reserve is still free."""
        if self._is_on_docker_disk() and is_left_to_servers(Path(self.location)):
            raise Unreachable(
                "the repository is on the disk of the servers, which is nearly full, and they need the rest: without it they "
                "refuse all writes. Free disk space, or use another backup.repository",
                Remedy.PRUNE_BACKUPS(when="to delete backups that have expired"),
            )

    def init(self, seconds: float | None = None) -> None:
        """Create the repository."""
        self.run("init", seconds=seconds)
        if self.is_laid_out() and self._has_generated_password():
            self._replace_slow_key(seconds)

    def _has_generated_password(self) -> bool:
        generated = self._password_file.with_name(GENERATED_PASSWORD)
        return generated.exists() and generated.read_text() == hashlib.sha256(self._password_file.read_bytes()).hexdigest()

    def _replace_slow_key(self, seconds: float | None) -> None:
        """restic removes a key only if another one has opened the repository, so each step leaves one that works."""
        folder = Path(self.location) / "keys"
        slow_keys = [file.name for file in folder.iterdir()]
        master_key = self.run("cat", "masterkey", "--no-lock", seconds=seconds)
        content = key_file(master_key, self._password_file.read_text(), HOST).encode()
        name = hashlib.sha256(content).hexdigest()
        try:
            with replacing(folder / name, mode=0o600) as draft:
                draft.write(content)
        except OSError as error:
            raise Unreachable(f"the repository at {self.place} did not take its key: {error.strerror}") from None
        for slow_key in slow_keys:
            self.run("key", "remove", slow_key, "--key-hint", name, seconds=seconds)

    def locks(self) -> dict[str, str]:
        """The host of each lock, by the lock's name; "" for a lock that cannot be read."""
        found = dict.fromkeys(self.run("list", "locks", "--no-lock").split(), "")
        for name in found:
            with contextlib.suppress(ToolkitError, ValueError):
                found[name] = str(json.loads(self.run("cat", "lock", name, "--no-lock"))["hostname"])
        return found

    def unlock(self) -> None:
        """Remove locks of this host whose process is gone, and those older than 30 minutes."""
        self.run("unlock")

    def forget(self, entries: Collection[str], seconds: float | None = None) -> None:
        """Remove entries by their full ids; `prune` frees their space.

        Raises Unreachable when some are still there: restic 0.18 exits with 0 when it may not delete them.
        """
        self.run("forget", *entries, seconds=seconds)
        if kept := set(entries).intersection(self.run("list", "snapshots", "--no-lock", seconds=seconds).split()):
            raise Unreachable(
                f"the repository at {self.place} did not delete {len(kept)} of {len(entries)} entries that are not needed any "
                f"more; is it append-only? Allow deleting there, or see {guide('backup')}"
            )

    def run(self, *arguments: str, text: str | None = None, seconds: float | None = None) -> str:
        """The output of one command. Raises a ToolkitError for its failure, Unreachable when it takes longer than `seconds`."""
        command = self._command(arguments)
        try:
            result = subprocess.run(
                command, env=self._environment, input=text, stdin=None if text is not None else subprocess.DEVNULL,
                capture_output=True, text=True, check=False, timeout=seconds,
            )  # fmt: skip
        except subprocess.TimeoutExpired as error:
            raw: str | bytes = error.stderr or b""  # bytes even with text=True
            errors = _errors_in(raw if isinstance(raw, str) else raw.decode(errors="replace"))
            if any(NO_BUCKET in sentence for sentence in errors):
                raise self.explain(NO_REPOSITORY, "", arguments[0]) from None
            raise Unreachable(
                f"the repository at {self.place} did not answer within {seconds:g} s: "
                f"{'; '.join(errors[-1:]) or 'it reported nothing'}; is its server running?"
            ) from None
        finally:
            if "--no-lock" not in arguments:
                self.after_write()
        if result.returncode != 0:
            raise self.explain(result.returncode, result.stderr or result.stdout, arguments[0])
        return result.stdout

    def lines(self, *arguments: str) -> list[dict[str, Any]]:
        """The JSON lines that a command printed."""
        return [json.loads(line) for line in self.run(*arguments, "--json").splitlines() if line.startswith("{")]

    def snapshots(self, seconds: float | None = None, **tags: str) -> list[RepositoryEntry]:
        """Entries with all of these tags, oldest first; raises Unreachable when there is no reply within `seconds`."""
        wanted = ("--tag", ",".join(f"{name}={value}" for name, value in tags.items())) if tags else ()
        found = json.loads(self.run("snapshots", "--json", "--no-lock", *wanted, seconds=seconds) or "[]")
        return sorted((parse_entry(entry) for entry in found or ()), key=lambda one: one.time)

    def store(self, name: str, tags: Mapping[str, str], seconds: float | None = None, compress: bool = True) -> "Upload":
        """A new entry for a stream of bytes. It fails when it is not stored within `seconds`."""
        return Upload(self, name, tags, seconds, compress)

    def store_text(self, name: str, text: str, tags: Mapping[str, str]) -> str:
        """A new entry with this text; returns its id."""
        with self.store(name, tags) as upload:
            upload.write(text.encode())
            return upload.finish()

    def read(self, snapshot: str, name: str) -> Iterator[bytes]:
        """The bytes of one file of an entry. Raises a ToolkitError for a failure, at the latest after the last byte."""
        with self._open("dump", "--no-lock", snapshot, f"/{name}") as process:
            try:
                assert process.stdout is not None and process.stderr is not None  # noqa: S101 - opened as pipes
                output: list[bytes] = []
                listener = threading.Thread(target=lambda: output.append(process.stderr.read()), daemon=True)  # type: ignore[union-attr]
                listener.start()
                while data := process.stdout.read(PIPE_BYTES):
                    yield data
                code = process.wait()
                listener.join()
                if code != 0:
                    raise self.explain(code, b"".join(output).decode(errors="replace"), "dump")
            finally:
                process.kill()

    def read_text(self, snapshot: str, name: str) -> str:
        return b"".join(self.read(snapshot, name)).decode()

    def open_upload(self, name: str, tags: Mapping[str, str], compress: bool) -> "subprocess.Popen[bytes]":
        marks = [word for key, value in tags.items() for word in ("--tag", f"{key}={value}")]
        how = ("--compression", "auto" if compress else "off")
        arguments = ("backup", "--stdin", "--stdin-filename", name, "--host", HOST, "--json", "--force", *how, *marks)
        # restic assembles packs in TMPDIR, and keeps about 100 MB there while it waits. The container's own is in memory.
        folder = self.waiting_folder
        return self._open(*arguments, stdin=subprocess.PIPE, variables={"TMPDIR": str(folder)} if folder else {})

    def _open(
        self, *arguments: str, stdin: int = subprocess.DEVNULL, variables: Mapping[str, str] | None = None
    ) -> "subprocess.Popen[bytes]":
        command, pipe = self._command(arguments), subprocess.PIPE
        environment = {**self._environment, **(variables or {})}
        try:
            return subprocess.Popen(command, env=environment, stdin=stdin, stdout=pipe, stderr=pipe, pipesize=PIPE_BYTES)
        except PermissionError:  # the pipe size limit may be lower for non-root users
            return subprocess.Popen(command, env=environment, stdin=stdin, stdout=pipe, stderr=pipe)

    def _command(self, arguments: Sequence[str]) -> list[str]:
        no_cache = () if self._cache else ("--no-cache",)
        return ["restic", "--retry-lock", LOCK_PATIENCE, *no_cache, *self._ssh(), *arguments]

    def _ssh(self) -> list[str]:
        if not self.location.startswith(SFTP):
            return []
        key, hosts = (self._password_file.with_name(name) for name in (SSH_KEY, SSH_KNOWN_HOSTS))
        options = f"-i {key} -o IdentitiesOnly=yes -o UserKnownHostsFile={hosts} -o StrictHostKeyChecking=yes -o BatchMode=yes"
        return ["--option", f"sftp.args={options} -o ConnectTimeout={REACH_SECONDS / 2:.0f}"]

    def explain(self, code: int, output: str, doing: str) -> ToolkitError:
        """The error to raise for a failure of restic.

        CheckFailed means damage: restic has run to its end without delivering, although the repository answers. Its wording
        does not count, because it differs with each kind of repository and of damage.
        """
        errors = self._as_user_knows("; ".join(_errors_in(output))) or f"code {code}"
        if code == NO_REPOSITORY:
            return NoRepository(f"there is no backup repository at {self.place} yet", Remedy.CREATE_BACKUP())
        if code == WRONG_PASSWORD:
            return Unreachable(
                f"the repository at {self.place} has another password than this stack. Former passwords of the stack are "
                f"kept, see {guide('backup')}",
                Remedy.STORE_SECRET(None, "password", when="with the right one on stdin"),
            )
        if code == LOCKED:
            return Busy(
                f"the repository at {self.place} is locked by another process: {errors}; try again when it has ended "
                "(an abandoned lock is removed when it is 30 minutes old)"
            )
        if "no space left" in errors.lower():
            return self._name_full_disk(output, errors, doing)
        was_stopped = code < 0 or code == INTERRUPTED
        if doing in READING and not was_stopped and self.answers():
            return CheckFailed(f"the repository at {self.place} is damaged: {errors}")
        if "permission denied" in errors.lower() and self.location.startswith("/"):
            errors += (
                ". With userns-remap, rootless Docker or NFS, a container's root is another user on the host: let that user "
                "write to the folder, or set backup.repository to `volume`"
            )
        return Unreachable(f"restic {doing} failed on the repository at {self.place}: {errors}")

    def _name_full_disk(self, output: str, errors: str, doing: str) -> Unreachable:
        """restic also writes to the stack's home and to the container's memory. The path of the file tells which is full."""
        if re.search(rf" {re.escape(str(self._password_file.parent))}/(restic-temp-|[\w-]*cache/)", output):
            return Unreachable(f"the disk of the Docker host is full, where restic has its own files; free some room: {errors}")
        if f" {tempfile.gettempdir()}/restic-" in output:
            return Unreachable(f"restic's temporary files do not fit into the memory of its container: {errors}")
        prune = advised("some room", Remedy.PRUNE_BACKUPS(when="to delete backups that have expired"))
        cure = "a few megabytes there by other means" if doing in ("forget", "prune") else prune
        return Unreachable(f"the repository at {self.place} is full; free ", cure)


class Upload:
    """A new entry while its bytes are written. Nothing is stored without `finish`."""

    def __init__(
        self, repository: Repository, name: str, tags: Mapping[str, str], seconds: float | None = None, compress: bool = True
    ) -> None:
        self._repository = repository
        self._seconds = seconds
        self._process = repository.open_upload(name, tags, compress)
        self._end = threading.Timer(seconds or 0, self._process.kill)
        if seconds is not None:
            self._end.start()
        self._lines: dict[str, bytes] = {}
        pipes = {"out": self._process.stdout, "err": self._process.stderr}
        self._readers = [
            threading.Thread(target=lambda n=n, p=p: self._lines.update({n: p.read() if p else b""}), daemon=True)
            for n, p in pipes.items()
        ]
        for reader in self._readers:
            reader.start()

    def write(self, data: bytes | memoryview) -> None:
        """Write bytes. Raises a ToolkitError when restic has failed."""
        try:
            assert self._process.stdin is not None  # noqa: S101 - opened as a pipe
            self._process.stdin.write(data)
        except OSError:
            raise self._failure() from None

    def finish(self) -> str:
        """End the entry; returns its id when everything is stored."""
        try:
            assert self._process.stdin is not None  # noqa: S101 - opened as a pipe
            self._process.stdin.close()
        except OSError:
            raise self._failure() from None
        if self._process.wait() != 0:
            raise self._failure()
        for reader in self._readers:
            reader.join()
        for line in reversed(self._lines["out"].splitlines()):
            message = json.loads(line) if line.startswith(b"{") else {}
            if message.get("message_type") == "summary":
                return str(message["snapshot_id"])
        raise ToolkitError("restic stored an entry without telling its id")

    def _failure(self) -> ToolkitError:
        code = self._process.wait()
        for reader in self._readers:
            reader.join()
        if self._seconds is not None and code == -signal.SIGKILL:
            return Unreachable(f"the repository at {self._repository.place} did not take an entry within {self._seconds:g} s")
        output = (self._lines.get("err", b"") + b"\n" + self._lines.get("out", b"")).decode(errors="replace")
        return self._repository.explain(code, output, "backup")

    def __enter__(self) -> Self:
        return self

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None) -> None:
        self._end.cancel()
        # Killed before its input ends, so that restic does not store a part as if it was complete.
        if self._process.poll() is None:
            self._process.kill()
            self._process.wait()
        for reader in self._readers:
            reader.join()
        self._repository.after_write()


def _errors_in(output: str) -> list[str]:
    """The errors in restic's output, which may be lines of JSON."""
    found = []
    for line in output.splitlines():
        text = line.strip()
        if text.startswith("{"):
            try:
                message = json.loads(text)
            except ValueError:
                message = {}
            if message.get("message_type") not in ("error", "exit_error"):
                continue
            text = str(message.get("message") or message.get("error", {}).get("message", ""))
        if text and text not in found and not text.startswith(_CHATTER):
            found.append(text)
    return found[-6:]


def parse_entry(entry: Mapping[str, Any]) -> RepositoryEntry:
    """One entry of `restic snapshots --json`."""
    head, _, rest = str(entry["time"]).partition(".")
    digits = "".join(c for c in rest[:9] if c.isdigit())
    zone = rest[len(digits) :] if rest else ""
    moment = datetime.fromisoformat(f"{head}.{digits[:6].ljust(6, '0')}{zone}" if rest else head)
    tags = dict(tag.split("=", 1) for tag in entry.get("tags") or () if "=" in tag)
    return RepositoryEntry(str(entry["id"]), moment, tags)
