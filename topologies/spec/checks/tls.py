"""Encryption: where it is required, and what it does not go together with."""

from collections.abc import Iterator
from ipaddress import AddressValueError, IPv4Address

from topologies.spec.durations import seconds_of
from topologies.spec.fields.stack import Spec
from topologies.spec.ports_and_subnets import MAX_SHIFTED_MEMBERS, TLS_PORT_DISTANCE
from topologies.spec.problems import HIDDEN, SpecFinding, refuse, warn

ADDRESS = "network.address"
SHORTEST_NOTICE_SECONDS = 86400


def encryption(spec: Spec) -> Iterator[SpecFinding]:
    """TLS for every address that other machines reach, and ports for it."""
    yield from _address(spec)
    yield from _time_for_handshakes(spec)
    if spec.tls.ca and "-----BEGIN" in spec.tls.ca:
        yield refuse("tls.ca", HIDDEN, "but names a folder, and no key belongs into a spec", "write for example /etc/pki/shop")
    elif spec.tls.ca and not spec.tls.is_on:
        yield warn("tls.ca", spec.tls.ca, "but has no effect without TLS", "set tls.mode, or remove it", "tls.mode")
    members = spec.replica_count + 1 + spec.change.surge
    if spec.tls.is_on and spec.network.publish and spec.shard_count > TLS_PORT_DISTANCE and members > MAX_SHIFTED_MEMBERS:
        yield refuse(
            "shards",
            spec.shard_count,
            f"but with TLS the published ports are enough for {TLS_PORT_DISTANCE} shards of {members} nodes",
            f"use up to {TLS_PORT_DISTANCE}, or one replica without change.surge"
            + ("" if spec.hosts else ", or network.publish: false"),
            "tls.mode",
        )


def rotation(spec: Spec) -> Iterator[SpecFinding]:
    """Whether there is something to replace."""
    declared = spec.rotation
    for name, interval in (("rotation.certificates", declared.certificates), ("rotation.ca", declared.ca)):
        if interval and not spec.tls.is_on:
            yield warn(name, interval, "but has no effect without TLS", "set tls.mode, or remove it", "tls.mode")
    if declared.ca and spec.tls.is_on and not spec.tls.ca and seconds_of(declared.grace) < SHORTEST_NOTICE_SECONDS:
        reason = "so a schedule replaces the authority, and locks out every application that does not have the new one that soon"
        yield warn("rotation.grace", declared.grace, reason, "use 30d, unless applications follow by themselves", "rotation.ca")
    if declared.ca and spec.tls.ca:
        reason = "but tls.ca names an authority of your own, which only you can replace"
        yield refuse("rotation.ca", declared.ca, reason, "remove it", "tls.ca")


def _time_for_handshakes(spec: Spec) -> Iterator[SpecFinding]:
    """Each node of a cluster opens a link to every other one, and opens it again when it is silent for the node time-out."""
    nodes = spec.shard_count * (spec.replica_count + 1)
    needed = spec.bus_handshake_seconds
    if spec.cluster.node_timeout_seconds < needed:
        yield warn(
            "cluster.node_timeout_seconds",
            spec.cluster.node_timeout_seconds,
            f"but when all {nodes} nodes start together, their TLS handshakes may take longer and begin again without end",
            f"use {needed}, unless the Docker hosts have many CPUs",
            "shards",
        )


def _address(spec: Spec) -> Iterator[SpecFinding]:
    address = spec.network.address
    try:
        known = IPv4Address(address)
    except AddressValueError:
        yield refuse(ADDRESS, address, "but is not an IPv4 address", "use one of the Docker host, for example 192.168.1.10")
        return
    if known.is_loopback:
        return
    if known.is_unspecified:
        yield refuse(ADDRESS, address, "but clients need one address to connect to", "use one of the Docker host")
        return
    if spec.tls.accepts_plaintext:
        yield refuse(
            ADDRESS,
            address,
            "which other machines reach, but passwords and data would cross the network in the clear",
            "use tls: required, or leave it out",
        )
    elif not spec.network.publish:
        yield warn(ADDRESS, address, "but has no effect with network.publish false", "remove it", "network.publish")
