"""Docker hosts without which `up` goes on, because they do not answer. It tells the Pulumi program by a variable."""

import os
from collections.abc import Collection, Iterable, Iterator, Mapping
from typing import Any

VARIABLE = "REDIS_TOPOLOGIES_ABSENT_HOSTS"
FORGOTTEN = "REDIS_TOPOLOGIES_FORGOTTEN_HOSTS"
HOST_PROVIDER = "host-"
"""How the names of the providers for the hosts of a spec begin."""


def absent_hosts() -> frozenset[str]:
    """Names of the hosts that this update leaves as they are."""
    return frozenset(os.environ.get(VARIABLE, "").split())


def forgotten_hosts() -> frozenset[str]:
    """Names of hosts that are lost for good, so that their nodes are made anew elsewhere."""
    return frozenset(os.environ.get(FORGOTTEN, "").split())


def forget(name: str) -> None:
    """Have this process, and the Pulumi that it starts, take a host for lost."""
    os.environ[FORGOTTEN] = name


def leave_out(names: Collection[str]) -> None:
    """Have this process, and the Pulumi that it starts, leave these hosts as they are."""
    os.environ[VARIABLE] = " ".join(sorted(names))


def excluded(urns: Iterable[str]) -> list[str]:
    """Options of `pulumi up` and `pulumi refresh` that leave out resources."""
    return [option for urn in urns for option in ("--exclude", urn)]


def provider_of(resource: Mapping[str, Any]) -> str:
    """The name of the provider that has made a resource; empty for its own."""
    return str(resource.get("provider", "")).rpartition("::")[0].rpartition("::")[2]


def name_of(resource: Mapping[str, Any]) -> str:
    return str(resource["urn"]).rpartition("::")[2]


def resources_on(resources: Iterable[Mapping[str, Any]], hosts: Collection[str]) -> Iterator[str]:
    """URNs of everything on some Docker hosts: their providers, what these have made, the files there, and the nodes' gates."""
    resources = tuple(resources)
    providers = {f"{HOST_PROVIDER}{host}" for host in hosts}
    own = [one for one in resources if provider_of(one) in providers]
    names = {*providers, *(f"files-{host}" for host in hosts), *(f"{name_of(one)}-gate" for one in own)}
    yield from dict.fromkeys(one["urn"] for one in resources if one in own or name_of(one) in names)
