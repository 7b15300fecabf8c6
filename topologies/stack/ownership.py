"""The owner id, which every Docker object of a stack carries as a label: it names the Pulumi backend and the stack.

Two backends may both have a stack `cluster`, whose objects would have the same names on one Docker engine. The label tells them
apart, so that nothing is adopted, replaced or removed that belongs to another backend.
"""

import contextlib
import hashlib
import json
import os
import re
import socket
from pathlib import Path

import yaml

from topologies.errors import Unreachable
from topologies.paths import PROJECT_FOLDER

FILE_SCHEME = "file://"
WITHOUT_METADATA = "?metadata=skip"
"""Ends the URL of a local backend. Otherwise Pulumi empties and rewrites a file NAME.json.attrs with each write of the state, and
cannot read the state meanwhile; after a kill in that moment, never again."""
CLOUD_SERVICE = "https://api.pulumi.com"
OWNER_LENGTH = 12
IDENTITY_FILE = Path(".pulumi") / "redis-topologies-id"
"""In the folder of a local backend. It moves with the backend to another folder or machine."""
MACHINE_ID_FILES = (Path("/etc/machine-id"), Path("/var/lib/dbus/machine-id"))


def backend_url(project: Path = PROJECT_FOLDER) -> str:
    """The backend of a Pulumi project, as Pulumi finds it: PULUMI_BACKEND_URL, else that of Pulumi.yaml, else the last login."""
    if url := os.environ.get("PULUMI_BACKEND_URL"):
        return url
    files = (project / "Pulumi.yaml", project / "Pulumi.yml")
    settings = next((yaml.safe_load(file.read_text()) for file in files if file.exists()), None)
    url = ((settings or {}).get("backend") or {}).get("url")
    return str(url or _last_login() or CLOUD_SERVICE)


def pulumi_home() -> Path:
    return Path(os.environ.get("PULUMI_HOME") or "~/.pulumi").expanduser()


def _last_login() -> str | None:
    """The backend of `pulumi login`."""
    try:
        found = json.loads((pulumi_home() / "credentials.json").read_text()).get("current")
    except (OSError, ValueError):
        return None
    return str(found) if found else None


def without_login(url: str) -> str:
    """A backend's URL without user, password and options."""
    return re.sub(r"//[^/]*@", "//", url.partition("?")[0], count=1)


def local_backend(folder: Path) -> str:
    """The URL of a backend in a folder."""
    return f"{FILE_SCHEME}{folder}{WITHOUT_METADATA}"


def backend_folder(url: str, project: Path = Path()) -> Path | None:
    """The folder of a local backend, for a Pulumi that runs in the folder `project`; None for any other backend."""
    if not url.startswith(FILE_SCHEME):
        return None
    return (project / Path(url.removeprefix(FILE_SCHEME).partition("?")[0]).expanduser()).resolve()


def owner_id(stack: str, url: str | None = None) -> str:
    """12 hexadecimal digits for `stack` in a backend, by default the one that Pulumi uses here.

    In a remote backend this depends on how the URL is spelled, so it is only where an id comes from: see `recorded_owner.py`.
    """
    text = f"{backend_identity((url or backend_url()).strip())}\n{stack}"
    return hashlib.sha256(text.encode()).hexdigest()[:OWNER_LENGTH]


def backend_identity(url: str) -> str:
    """What tells a backend from all others: its URL, or for a local one the text that its folder keeps for this purpose."""
    folder = backend_folder(url)
    if folder is None:
        return url.rstrip("/")
    if not folder.is_dir():
        raise Unreachable(f"the folder of the Pulumi backend {url} does not exist; run `source env.sh`, or create it")
    file = folder / IDENTITY_FILE
    if not file.exists():
        # Folder and machine were the identity before this file existed. So stacks from that time keep their labels: another label
        # would replace every node.
        _write_once(file, f"{FILE_SCHEME}{folder}\n{machine_id() or socket.gethostname()}")
    return file.read_text()


def machine_id() -> str:
    """The id that the operating system gave this machine; empty when it has none."""
    for path in MACHINE_ID_FILES:
        with contextlib.suppress(OSError):
            text = path.read_text().strip()
            if text and text != "uninitialized":
                return text
    return ""


def _write_once(file: Path, text: str) -> None:
    """Create a complete file, unless another process does so first."""
    file.parent.mkdir(mode=0o700, exist_ok=True)
    draft = file.with_name(f"{file.name}.{os.getpid()}")
    draft.write_text(text)
    with contextlib.suppress(FileExistsError):
        os.link(draft, file)
    draft.unlink()
