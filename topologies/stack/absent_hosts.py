"""Docker hosts without which `up` goes on, because they do not answer. It tells the Pulumi program by a variable."""

import os
from collections.abc import Collection, Iterable, Iterator, Mapping
from itertools import product
from typing import Any

from topologies.stack.program_state import COMPONENT_TYPE
from topologies.stack.pulumi_cli.pulumi_stack import PulumiStack

VARIABLE = "REDIS_TOPOLOGIES_ABSENT_HOSTS"
FORGOTTEN = "REDIS_TOPOLOGIES_FORGOTTEN_HOSTS"
HOST_PROVIDER = "host-"
"""How the names of the providers for the hosts of a spec begin."""


def absent_hosts(home: PulumiStack | None = None) -> frozenset[str]:
    """Names of the hosts that updates of `home` leave as they are; without one, those of the running program."""
    return frozenset((home.variables if home else os.environ).get(VARIABLE, "").split())


def forgotten_hosts(home: PulumiStack | None = None) -> frozenset[str]:
    """Names of hosts that are lost for good, so that their nodes are made anew elsewhere."""
    return frozenset((home.variables if home else os.environ).get(FORGOTTEN, "").split())


def forget(home: PulumiStack, name: str) -> None:
    """Make the next update of `home` treat a host as lost."""
    home.variables[FORGOTTEN] = name


def leave_out(home: PulumiStack, names: Collection[str]) -> None:
    """Make the next update of `home` leave these hosts as they are."""
    home.variables[VARIABLE] = " ".join(sorted(names))


def excluded(urns: Iterable[str]) -> list[str]:
    """Options of `pulumi up` and `pulumi refresh` that leave out resources."""
    return [option for urn in urns for option in ("--exclude", urn)]


def provider_of(resource: Mapping[str, Any]) -> str:
    """The name of the provider that has made a resource; empty for its own."""
    return str(resource.get("provider", "")).rpartition("::")[0].rpartition("::")[2]


def name_of(resource: Mapping[str, Any]) -> str:
    return str(resource["urn"]).rpartition("::")[2]


def resources_on(resources: Iterable[Mapping[str, Any]], hosts: Collection[str], prefix: str | None = None) -> Iterator[str]:
    """URNs of everything on some Docker hosts: their providers, what these have made, the files there, and the nodes' gates.

    With a `prefix`, only of the stack whose resource names begin with it.
    """
    resources = tuple(resources)
    components = (f"{name_of(one)}-" for one in resources if one.get("type") == COMPONENT_TYPE)
    places = list(product(("", *components) if prefix is None else (prefix,), hosts))
    providers = {f"{start}{HOST_PROVIDER}{host}" for start, host in places}
    own = [one for one in resources if provider_of(one) in providers]
    names = {*providers, *(f"{start}files-{host}" for start, host in places), *(f"{name_of(one)}-gate" for one in own)}
    yield from dict.fromkeys(one["urn"] for one in resources if one in own or name_of(one) in names)
