"""Sends a REST server the requests for which restic has no command.

The protocol is at https://restic.readthedocs.io/en/stable/REST_backend.html
"""

import base64
import contextlib
from collections.abc import Callable
from http import HTTPStatus
from ipaddress import ip_address, ip_network
from urllib.error import HTTPError
from urllib.parse import SplitResult, unquote, urlsplit, urlunsplit
from urllib.request import HTTPSHandler, ProxyHandler, Request, build_opener

from topologies.backup.repository.restic import REACH_SECONDS, Repository
from topologies.errors import Unreachable
from topologies.remedies import Blank, Remedy
from topologies.spec.fields.backup import ARCHIVE_FOLDER, REST, beside
from topologies.util.tls import client_context

MOST_FOLDERS = 2
"""rest-server answers 404 for a repository whose path has more folders."""


def rest_request(repository: Repository, method: str, path: str) -> None:
    """Send a request as restic would: with its login, CA and proxy. Raises OSError unless it succeeds."""
    parts = urlsplit(repository.location.removeprefix(REST))
    user = unquote(parts.username or "") or repository.secret("RESTIC_REST_USERNAME")
    login = base64.b64encode(f"{user}:{repository.secret('RESTIC_REST_PASSWORD')}".encode()).decode()
    base = urlunsplit(parts._replace(netloc=parts.netloc.rpartition("@")[2])).rstrip("/")
    headers = {"Authorization": f"Basic {login}"} if user else {}
    opener = build_opener(
        ProxyHandler(_proxies(repository, parts)), HTTPSHandler(context=client_context(ca_file=repository.ca_file))
    )
    opener.open(Request(f"{base}/{path}", method=method, headers=headers), timeout=REACH_SECONDS).close()  # noqa: S310


def _proxies(repository: Repository, server: SplitResult) -> dict[str, str]:
    proxy = repository.secret(f"{server.scheme}_proxy")
    is_exempt = any(_exempts(entry, server) for entry in repository.secret("no_proxy").lower().split(","))
    return {server.scheme: proxy} if proxy and not is_exempt else {}


def _exempts(entry: str, server: SplitResult) -> bool:
    """Whether an entry of `no_proxy` names a server. Unlike Python, restic also understands ranges of addresses."""
    host = server.hostname or ""
    with contextlib.suppress(ValueError):
        return ip_address(host) in ip_network(entry, strict=False)
    domain = entry.removesuffix(f":{server.port}").lstrip("*.")
    return entry == "*" or host == domain or host.endswith(f".{domain}")


def find_archive(location: str, open_repository: Callable[[str], Repository]) -> Repository:
    """Return the repository of the point-in-time archive for the backups at `location`. Raises Unreachable.

    The archive is a folder inside the backups' repository. If the server refuses a path that deep, it is the sibling
    NAME-point-in-time. The allowed depth differs between servers, so this asks the server, and prefers an archive that exists.
    """
    inside = open_repository(beside(location))
    if not location.startswith(REST) or len(urlsplit(location.removeprefix(REST)).path.strip("/").split("/")) < MOST_FOLDERS:
        return inside
    if (status := _status(inside, "config")) == HTTPStatus.OK:
        return inside
    if status != HTTPStatus.NOT_FOUND:
        raise Unreachable(
            f"the repository at {inside.location} answers {status}",
            Remedy.STORE_SECRET(None, Blank("NAME"), when="to store RESTIC_REST_USERNAME and RESTIC_REST_PASSWORD"),
        )
    sibling = open_repository(f"{location.rstrip('/')}-{ARCHIVE_FOLDER}/")
    is_too_deep = _status(inside, "") == HTTPStatus.NOT_FOUND  # where a repository can be, rest-server answers 405
    return sibling if is_too_deep or _status(sibling, "config") == HTTPStatus.OK else inside


def _status(repository: Repository, path: str) -> int:
    try:
        rest_request(repository, "HEAD", path)
    except OSError as error:
        if isinstance(error, HTTPError) and error.code < HTTPStatus.INTERNAL_SERVER_ERROR:
            error.close()
            return error.code
        raise Unreachable(f"the repository at {repository.location} does not answer: {error}; is its server running?") from None
    return HTTPStatus.OK
