"""`network.announce` and `network.announce_hosts`: the names to which the nodes of a cluster redirect clients."""

import re
from collections.abc import Iterator
from ipaddress import AddressValueError, IPv4Address

from topologies.spec.fields.stack import LOOPBACK, Spec
from topologies.spec.ports_and_subnets import TLS_PORT_DISTANCE
from topologies.spec.problems import SpecFinding, refuse, warn

ANNOUNCE = "network.announce"
ANNOUNCE_HOSTS = "network.announce_hosts"
LOCALHOST = "localhost"
_LABEL = r"[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?"
HOST_NAME = re.compile(rf"(?=.{{1,253}}$)({_LABEL}\.)*(?!\d+$){_LABEL}")


def announced_name(spec: Spec) -> Iterator[SpecFinding]:
    """The name must lead clients to the published port of every node."""
    name = spec.network.announce
    if name is None:
        return
    if problem := bad_name(name) or _misfit(spec, name) or _other_address(name, spec.network.address):
        yield refuse(ANNOUNCE, name, *problem)
    elif _is_loopback(spec.network.address):
        yield warn(
            ANNOUNCE,
            name,
            "so only programs on the Docker host can follow the cluster's redirects; containers need an address map",
            "remove it if your applications run in containers",
        )


def announced_hosts(spec: Spec) -> Iterator[SpecFinding]:
    """Without `hosts` it is silently without effect, because `init` writes it before the spec has any."""
    if spec.network.announce_hosts and spec.topology != "cluster":
        yield warn(ANNOUNCE_HOSTS, True, "but has no effect, because only a cluster redirects clients", "remove it", "topology")
    elif spec.announces_hosts and (problem := _too_many_shards(spec)):
        yield refuse(ANNOUNCE_HOSTS, True, *problem)


def bad_name(name: str) -> tuple[str, ...]:
    """Reason and remedy, if clients cannot connect to this name."""
    address = _as_address(name)
    if (address and not address.is_unspecified) or (HOST_NAME.fullmatch(name) and name not in ("true", "yes", "on")):
        return ()
    return (
        "but clients cannot connect to that",
        "write localhost or a DNS name such as redis.example.com, without scheme or port",
    )


def _misfit(spec: Spec, name: str) -> tuple[str, ...]:
    """Reason, remedy and related field, if the rest of the spec rules the name out."""
    if spec.topology != "cluster":
        remedy = "remove it" if spec.topology == "standalone" else "remove it; endpoint: {} gives applications one address"
        return f"but only a cluster redirects its clients, and this is a {spec.topology} topology", remedy, "topology"
    if spec.hosts:
        return "but one name cannot lead to several Docker hosts", f"set {ANNOUNCE_HOSTS}: true in its place", "hosts"
    if not spec.network.publish:
        return f"but with network.publish false nothing listens at {name}", "remove one of them", "network.publish"
    return _too_many_shards(spec)


def _too_many_shards(spec: Spec) -> tuple[str, ...]:
    if spec.tls.is_on and spec.shard_count > TLS_PORT_DISTANCE:
        reason = f"but with TLS there are such ports for {TLS_PORT_DISTANCE} shards only"
        return reason, f"use up to {TLS_PORT_DISTANCE} shards, or remove it", "shards", "tls.mode"
    return ()


def _other_address(name: str, address: str) -> tuple[str, ...]:
    """A loopback name that misses the published ports. Other names may lead there through DNS or NAT."""
    if not _is_loopback(name) or address == (LOOPBACK if name == LOCALHOST else name):
        return ()
    return f"but ports are published on {address}", f"use {address}, or a DNS name of that address", "network.address"


def _is_loopback(name: str) -> bool:
    address = _as_address(name)
    return address.is_loopback if address else name == LOCALHOST


def _as_address(text: str) -> IPv4Address | None:
    try:
        return IPv4Address(text)
    except AddressValueError:
        return None
