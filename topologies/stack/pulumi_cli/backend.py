"""Where Pulumi keeps the state of a project."""

import json
import os
import re
from pathlib import Path
from typing import Any

import yaml

PROJECT_FILES = ("Pulumi.yaml", "Pulumi.yml")
FILE_SCHEME = "file://"
WITHOUT_METADATA = "?metadata=skip"
"""Ends the URL of a local backend. Otherwise Pulumi empties and rewrites a file NAME.json.attrs with each write of the state, and
cannot read the state meanwhile; after a kill in that moment, never again."""
CLOUD_SERVICE = "https://api.pulumi.com"


def project_settings(folder: Path) -> dict[str, Any] | None:
    """The Pulumi.yaml of a folder; None without one."""
    file = next((folder / name for name in PROJECT_FILES if (folder / name).exists()), None)
    return None if file is None else yaml.safe_load(file.read_bytes()) or {}


def backend_url(project: Path) -> str:
    """The backend of a Pulumi project, as Pulumi finds it: PULUMI_BACKEND_URL, else that of Pulumi.yaml, else the last login."""
    if url := os.environ.get("PULUMI_BACKEND_URL"):
        return url
    url = ((project_settings(project) or {}).get("backend") or {}).get("url")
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
