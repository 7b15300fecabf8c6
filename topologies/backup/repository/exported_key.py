"""The exported key, with which the backups of a stack can be read without this machine."""

import hashlib
import itertools
import json
import subprocess
import time
from contextlib import suppress
from typing import Any

from topologies.backup.job.job_context import JobContext
from topologies.backup.job.protocol import ExportKey, ImportKey, KeyOrigin
from topologies.backup.repository.home import FILE_SECRETS, IMPORTED, PASSWORD, SECRET_NAMES
from topologies.errors import InvalidInput, ToolkitError

KEY_VERSION = 1
KEY_ROUNDS = "600000"
BYTE_ORDER_MARK = "\ufeff"
CIPHER = ("openssl", "enc", "-aes-256-cbc", "-pbkdf2", "-iter", KEY_ROUNDS, "-a", "-pass", "env:PASSPHRASE")
"""Plain OpenSSL, so that the key can be read without this toolkit (docs/guide/restore.md)."""


def export_key(job: JobContext, request: ExportKey) -> str:
    """Everything that is needed to read the backups elsewhere, encrypted with the passphrase."""
    job.require_password()
    if len(request.passphrase) < 12:
        raise InvalidInput("the passphrase has fewer than 12 characters, so it could be guessed by trying")
    content = {
        "version": KEY_VERSION,
        "stack": job.stack,
        "repository": job.settings.repository,
        "ca": job.settings.ca,
        PASSWORD: job.home.password_file.read_text(),
        "former_passwords": list(job.home.former_passwords().values()),
        "secrets": job.home.all_secrets(),
        "users": job.setup.users,
    }
    text = json.dumps({**content, "sha256": _checksum(content)})
    key = _openssl(("-salt",), text, request.passphrase)
    job.home.note(exported=time.time())
    return key


def import_key(job: JobContext, request: ImportKey) -> KeyOrigin:
    """Store the secrets of an exported key.

    Raises InvalidInput for a wrong passphrase or a damaged key, and if the stack has another repository password.
    """
    content, checksum = _opened(request.key, request.passphrase)
    if checksum != _checksum(content) or content.get("version") != KEY_VERSION:
        raise InvalidInput("the content of the key is damaged, or from another release")
    with job.home.lock("import"):
        home, known = job.home, job.home.password()
        if known not in (None, content[PASSWORD]) and not request.replace:
            raise InvalidInput(
                f"stack {job.stack} has another repository password already; with --replace it uses that of the key, and "
                "keeps the other one as a former password"
            )
        if known != content[PASSWORD]:
            home.note(**{IMPORTED: True})
        home.store_secret(PASSWORD, content[PASSWORD])
        for former in content.get("former_passwords", ()):
            home.keep_former_password(former)
        for name in (*SECRET_NAMES, *FILE_SECRETS):
            if name in content["secrets"]:
                home.store_secret(name, content["secrets"][name])
        home.note(exported=time.time())
    return KeyOrigin(content["stack"], content["repository"], content.get("ca"))


def _opened(key: str, passphrase: str) -> tuple[dict[str, Any], str]:
    """The content of a key, and its checksum.

    Releases up to 0.4 took the byte-order mark and the carriage return of a piped file for part of the passphrase.
    """
    for mark, end in itertools.product(("", BYTE_ORDER_MARK), ("", "\r")):
        with suppress(ToolkitError, ValueError, KeyError, TypeError, AttributeError):
            content = json.loads(_openssl(("-d",), key, f"{mark}{passphrase}{end}"))
            return content, content.pop("sha256")
    raise InvalidInput("the key cannot be opened: the passphrase is wrong, or the file is damaged")


def _checksum(content: dict[str, Any]) -> str:
    return hashlib.sha256(json.dumps(content, sort_keys=True).encode()).hexdigest()


def _openssl(arguments: tuple[str, ...], text: str, passphrase: str) -> str:
    environment = {"PATH": "/usr/bin:/bin", "PASSPHRASE": passphrase}
    answer = subprocess.run(
        [*CIPHER, *arguments], input=f"{text.rstrip()}\n".encode(), env=environment, capture_output=True, check=False
    )
    if answer.returncode != 0:
        raise ToolkitError(f"openssl failed: {answer.stderr.decode(errors='replace').strip()}")
    return answer.stdout.decode(errors="replace")
