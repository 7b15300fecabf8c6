"""Asks Docker about a path in a container. That starts no process and reads no file."""

from datetime import datetime
from http import HTTPStatus
from typing import Any

from docker.utils import decode_json_header


def is_absent(client: Any, container: str, path: str) -> bool:
    return bool(_look_up(client, container, path).status_code == HTTPStatus.NOT_FOUND)


def modified_at(client: Any, container: str, path: str) -> datetime | None:
    """None if Docker does not tell."""
    header = _look_up(client, container, path).headers.get("X-Docker-Container-Path-Stat")
    return datetime.fromisoformat(decode_json_header(header)["mtime"]) if header else None


def _look_up(client: Any, container: str, path: str) -> Any:
    api = client.api
    url = f"{api.base_url}/v{api.api_version}/containers/{container}/archive"
    return api.head(url, params={"path": path}, timeout=api.timeout)
