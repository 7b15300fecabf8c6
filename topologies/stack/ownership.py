"""The owner id, which every Docker object of a stack carries as a label: it names the Pulumi backend and the stack.

Two backends may both have a stack `cluster`, whose objects would have the same names on one Docker engine. The label tells them
apart, so that nothing is adopted, replaced or removed that belongs to another backend.
"""

import contextlib
import hashlib
import os
import socket
from pathlib import Path

from topologies.errors import Unreachable
from topologies.stack.pulumi_cli.backend import FILE_SCHEME, backend_folder
from topologies.util.drafts import draft_of

OWNER_LENGTH = 12
THROWAWAY_OWNER = "throwaway"
"""Of stacks without Pulumi, so that no real stack adopts anything of them."""
IDENTITY_FILE = Path(".pulumi") / "redis-topologies-id"
"""In the folder of a local backend. It moves with the backend to another folder or machine."""
MACHINE_ID_FILES = (Path("/etc/machine-id"), Path("/var/lib/dbus/machine-id"))


def owner_id(stack: str, url: str) -> str:
    """12 hexadecimal digits for `stack` in a backend.

    In a remote backend this depends on how the URL is spelled, so it is only where an id comes from: see `recorded_owner.py`.
    """
    text = f"{backend_identity(url.strip())}\n{stack}"
    return hashlib.sha256(text.encode()).hexdigest()[:OWNER_LENGTH]


def backend_identity(url: str) -> str:
    """What tells a backend from all others: its URL, or for a local one the text that its folder keeps for this purpose."""
    folder = backend_folder(url)
    if folder is None:
        return url.rstrip("/")
    if not folder.is_dir():
        raise Unreachable(f"the folder of the Pulumi backend {url} does not exist; create it")
    file = folder / IDENTITY_FILE
    if not file.exists():
        # Folder and machine were the identity before this file existed. So stacks from that time keep their labels: another label
        # would replace every node.
        write_once(file, f"{FILE_SCHEME}{folder}\n{machine_id() or socket.gethostname()}")
    return file.read_text()


def machine_id() -> str:
    """The id that the operating system gave this machine; empty when it has none."""
    for path in MACHINE_ID_FILES:
        with contextlib.suppress(OSError):
            text = path.read_text().strip()
            if text and text != "uninitialized":
                return text
    return ""


def write_once(file: Path, text: str) -> None:
    """Create a complete, private file, unless another process does so first."""
    if file.exists():
        return
    file.parent.mkdir(mode=0o700, exist_ok=True)
    draft = draft_of(file)
    draft.touch(mode=0o600)
    draft.write_text(text)
    with contextlib.suppress(FileExistsError):
        os.link(draft, file)
    draft.unlink()
