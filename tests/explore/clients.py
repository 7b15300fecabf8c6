"""Clients of redis-py that know nothing but the output of `connection --json`."""

from collections.abc import Mapping
from typing import Any
from urllib.parse import urlsplit

import redis
from redis.cluster import ClusterNode
from redis.sentinel import MasterNotFoundError, Sentinel

from topologies.servers.cluster_client import MappedCluster
from topologies.servers.connect import client_options, open_client
from topologies.servers.timeouts import Timeouts

Connection = Mapping[str, Any]


def default_client(connection: Connection):
    """A client with the library's own timeouts and retries, from the URL alone if that leads to the primary."""
    host, tls = connection["host"], {"ssl_ca_data": connection["ca"]} if "ca" in connection else {}
    if connection["topology"] == "cluster":
        return MappedCluster.from_url(host["url"], address_remap=lambda address: _remapped(connection, address), **tls)
    if "url" in host and len(_candidates(connection)) == 1:
        return redis.Redis.from_url(host["url"], **tls)
    return _client(connection, {"username": connection["username"], "password": connection["password"], "ssl": bool(tls), **tls})


def client_with(connection: Connection, connect_seconds: float, command_seconds: float | None):
    """A client with these timeouts that never repeats a request, and knows all addresses."""
    timeouts = Timeouts(connect_seconds, command_seconds)
    options = client_options(connection["username"], connection["password"], timeouts, 0, connection.get("ca", ""))
    if connection["topology"] == "cluster":
        nodes = [ClusterNode(host, int(port)) for host, port in connection["host"]["startup_nodes"]]
        return MappedCluster(startup_nodes=nodes, address_remap=lambda address: _remapped(connection, address), **options)
    return _client(connection, options)


def _client(connection: Connection, options: dict):
    class Finder(Sentinel):
        def discover_master(self, service_name: str) -> tuple[str, int]:
            if self.sentinels:
                return _remapped(connection, super().discover_master(service_name))
            candidates = _candidates(connection)
            for address in candidates:
                if len(candidates) == 1 or _is_primary(address, connection):
                    return address
            raise MasterNotFoundError("no primary answers")

    host = connection["host"]
    sentinels = [] if "url" in host else [(name, int(port)) for name, port in host["sentinels"]]
    return Finder(sentinels, sentinel_kwargs=options, **options).master_for(host.get("service", "primary"))


def _candidates(connection: Connection) -> list[tuple[str, int]]:
    """The endpoint of each host, as a name in DNS would give them; without an endpoint, the nodes."""
    host = connection["host"]
    if "nodes" in host and "read_url" not in host:
        return [(name, int(port)) for name, port in host["nodes"]]
    urls = [urlsplit(place["url"]) for place in host.get("endpoints", {"": host}).values()]
    return [(url.hostname, url.port) for url in urls]


def _is_primary(address: tuple[str, int], connection: Connection) -> bool:
    login = connection["username"], connection["password"]
    try:
        with open_client(address, *login, Timeouts(0.3, 0.3), connection.get("ca", "")) as client:
            return client.execute_command("ROLE")[0] in (b"master", "master")
    except redis.RedisError:
        return False


def _remapped(connection: Connection, address: tuple[str, int]) -> tuple[str, int]:
    announced = f"{address[0]}:{address[1]}"
    host, _, port = connection["host"].get("address_remap", {}).get(announced, announced).rpartition(":")
    return host, int(port)
