"""The stack output `connection` as a URL and as environment variables. Pure."""

import re
import shlex
from collections.abc import Mapping
from typing import Any
from urllib.parse import quote, urlsplit


def with_login(section: Mapping[str, Any], user: str, password: str) -> dict[str, Any]:
    """A section of the output with another login in every URL."""
    changed = {name: with_login(item, user, password) if isinstance(item, Mapping) else item for name, item in section.items()}
    for name in section.keys() & {"url", "read_url"}:
        url = urlsplit(section[name])
        changed[name] = url._replace(netloc=f"{_login(user, password)}@{url.netloc.rpartition('@')[2]}").geturl()
    return changed


def url_of(connection: Mapping[str, Any], side: str) -> str:
    """The URL. Under Sentinel without an endpoint it names the sentinels: the primary's address changes with every failover."""
    addresses = connection[side]
    if "url" in addresses:
        return str(addresses["url"])
    scheme = "rediss+sentinel" if "ca" in connection else "redis+sentinel"
    login = _login("" if connection.get("password_only_login") else connection["username"], connection["password"])
    return f"{scheme}://{login}@{_joined(addresses['sentinels'])}/{addresses['service']}"


def variables(connection: Mapping[str, Any], side: str) -> dict[str, str]:
    """The connection as environment variables."""
    addresses = connection[side]
    found = {
        "REDIS_URL": url_of(connection, side),
        "REDIS_USERNAME": connection["username"],
        "REDIS_PASSWORD": connection["password"],
        "REDIS_TLS": "true" if "ca" in connection else "false",
        "REDIS_NETWORK": connection["network"],
    }
    if "read_url" in addresses:
        found["REDIS_READ_URL"] = addresses["read_url"]
    if "url" in addresses:
        url = urlsplit(addresses["url"])
        found |= {"REDIS_HOST": str(url.hostname), "REDIS_PORT": str(url.port)}
    if "sentinels" in addresses:
        return found | {"REDIS_SENTINELS": _joined(addresses["sentinels"]), "REDIS_SENTINEL_SERVICE": addresses["service"]}
    nodes = addresses.get("startup_nodes") or addresses.get("nodes")
    return found | {"REDIS_NODES": _joined(nodes)} if nodes else found


def assignment(name: str, value: str) -> str:
    """One line that a shell and Docker Compose read alike. Only a value with special characters gets quotes."""
    if name.endswith("_URL"):
        value = value.replace("~", "%7E")  # the only character of our URLs that a shell may expand
    if "'" not in value and "\\" not in value:
        return f"{name}={shlex.quote(value)}"
    # Compose cannot read the shell's spelling of ' between single quotes, and takes a backslash there for an escape.
    return '{}="{}"'.format(name, re.sub(r'[\\"$`]', r"\\\g<0>", value))


def _login(user: str, password: str) -> str:
    return f"{quote(user, safe='')}:{quote(password, safe='')}"


def _joined(addresses: list[list[Any]]) -> str:
    """host:port,host:port. Pulumi's state may hold a port as 6379.0."""
    return ",".join(f"{host}:{int(port)}" for host, port in addresses)
