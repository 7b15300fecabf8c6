"""What must not depend on a stack's past: settings, users, the roles that nodes may take, files and Docker's objects."""

import re
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any

from tests.explore.application import ask_each
from tests.explore.sites import Site
from topologies.servers.replies import pairs

Portrait = Mapping[str, str]

OF_THE_MOMENT = re.compile(r"replicaof|slaveof|(master|primary)auth|requirepass")
"""Parameters that follow from the current roles and passwords."""
OF_SENTINELS = ("num-slaves", "num-other-sentinels", "quorum", "down-after-milliseconds", "failover-timeout", "flags")
OF_CONTAINERS = ("RestartPolicy", "Memory", "Ulimits", "PidsLimit")
RECORDS = re.compile(
    r"kept|unused|damaged.*|histories|pinned.*|crashed|crashes|verdict|last-.*|position|heartbeat|dump\.rdb|\.pulumi-state"
)
"""Files that tell of the past on purpose."""
OPENED = "fenced.acl"
"""A server that starts during a restore keeps this `aclfile` until its next start. The end of the restore makes it a link."""


def portrait_of(site: Site) -> Portrait:
    return {name: str(value) for name, value in _traits(site)}


def _traits(site: Site) -> Iterator[tuple[str, Any]]:
    inventory = site.known.inventory
    data, sentinels = [node.name for node in inventory.data_nodes], [node.name for node in inventory.sentinels]
    for name, reply in ask_each(site, data, "CONFIG", "GET", "*").items():
        lasting = {key: value for key, value in pairs(reply).items() if not OF_THE_MOMENT.fullmatch(key)}
        link = site.folder_of(inventory.node(name)) / Path(lasting["aclfile"]).name
        lasting["aclfile"] = link.readlink().name if link.is_symlink() else link.name
        lasting["proc-title-template"] = re.sub(r" (continues|log-tail):\S+", "", lasting["proc-title-template"])
        yield from ((f"{key} of {name}", value) for key, value in lasting.items())
    for name, users in ask_each(site, [*data, *sentinels], "ACL", "LIST").items():
        yield from ((f"user {user.split()[1]} of {name}", re.sub("#[0-9a-f]{64}", "#", user)) for user in users)
    for name, reply in ask_each(site, sentinels, "SENTINEL", "MASTERS").items():
        yield from ((f"{key} of {name}", [pairs(watched)[key] for watched in reply]) for key in OF_SENTINELS)
    for name, reply in ask_each(site, data if inventory.cluster else (), "CLUSTER", "NODES").items():
        yield f"nodes that {name} knows", len(reply.splitlines())
    for node in inventory.nodes:
        settings = container.attrs["HostConfig"] if (container := site.container_of(node)) else {}
        yield from ((f"{key} of {node.name}", settings.get(key)) for key in OF_CONTAINERS)
        yield from (
            (f"file {file.name} of {node.name}", "there")
            for file in site.folder_of(node).glob("*")
            if not RECORDS.fullmatch(file.name) and not (file.name == OPENED and file.is_symlink())
        )
    yield from ((name, "there") for name in site.leftovers() if not name.endswith("-data"))  # volumes of former nodes stay


def differences(found: Portrait, fresh: Portrait) -> tuple[str, ...]:
    names = sorted(name for name in {*found, *fresh} if found.get(name) != fresh.get(name))
    return tuple(f"{name} is {found.get(name, 'missing')} instead of {fresh.get(name, 'missing')}" for name in names)


def changed_fields(old: Mapping[str, Any], new: Mapping[str, Any], path: str = "") -> Iterator[tuple[str, Any]]:
    """The fields of a spec that have another value now, by their names for `--set`."""
    for name, value in new.items():
        if isinstance(value, Mapping):
            yield from changed_fields(old.get(name) or {}, value, f"{path}{name}.")
        elif value != old.get(name):
            yield f"{path}{name}", value
