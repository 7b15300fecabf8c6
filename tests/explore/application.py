"""The keys that are written between the steps of a scenario: which node has a copy of each, and what the stack serves."""

import contextlib
import random
import time
from collections import Counter
from collections.abc import Callable, Collection, Sequence

import redis
from redis.crc import key_slot
from redis.exceptions import RedisClusterException

from tests.explore import disks
from tests.explore.commands import PARAMETERS, NodeView, View
from tests.explore.history import Inspected, Keys
from tests.explore.sites import Site, Sites
from tests.live.ledger import Ledger, missing_in, plain_client
from topologies.errors import ToolkitError
from topologies.health.observing.observation import NodeState
from topologies.servers.connect import open_client
from topologies.servers.node_connections import Fleet, Link
from topologies.servers.replies import pairs
from topologies.servers.server_connection import Refused
from topologies.stack.inventory import NodeEntry

VALUE = "x"
BATCH = 120
STOCK, DELETED = 1000, 200
"""Keys that are there at first, and how many of them each batch deletes. So a newer copy has fewer keys than an older one."""
EXPIRING, EXPIRY_SECONDS = 300, 10
BALLAST, BALLAST_BYTES = 300, 40_000
COPY_SECONDS = 2
"""How long a write waits for replicas and files. What has not reached them by then is not confirmed."""
SET_ASIDE = ("kept/**/*", "damaged*/**/*", "unused/**/*")
CLIENT_ERRORS = (redis.RedisError, RedisClusterException, ToolkitError, OSError)


def comes_true(condition: Callable[[], object], seconds: float, pause: float = 0.1) -> bool:
    """Wait for something that need not happen."""
    deadline = time.monotonic() + seconds
    while not condition():
        if time.monotonic() > deadline:
            return False
        time.sleep(pause)
    return True


def owns(node: NodeState, key: str) -> bool:
    slot = key_slot(key.encode())
    return node.cluster is None or any(first <= slot <= last for first, last in node.cluster.slots)


def has_aof(site: Site) -> bool:
    return site.known.inventory.parameters["data"]["appendonly"] == "yes"


def keys_on_disk(site: Site, node: NodeEntry) -> Keys:
    """What a node would load at its next start."""
    if has_aof(site):
        return disks.keys_in(site.folder_of(node), "appendonlydir/*")
    has_snapshots = site.known.inventory.spec["persistence"]["policy"] != "none"
    return disks.keys_in(site.folder_of(node), "dump.rdb") if has_snapshots else frozenset()


def ask_each(site: Site, names: Collection[str], *command: str) -> dict:
    """The replies of those of these nodes that answer without an error."""
    with Fleet(site.known) as fleet:
        replies = fleet.each(lambda link: link.ask(*command), names)
    return {name: reply for name, reply in replies.items() if not isinstance(reply, ToolkitError)}


class Application:
    def __init__(self, sites: Sites, has_expiring_keys: bool) -> None:
        self._sites, self._has_expiring_keys = sites, has_expiring_keys
        self._batches = 0
        self._first_passwords = {site.name: site.known.credentials.password("app") for site in sites.all}
        self._copies: dict[str, Keys] = {}
        self.written: set[str] = set()
        self.expired_at = 0.0

    def copies(self, dead: Collection[str] = ()) -> dict[str, Keys]:
        """The keys of each node, by its container. Those in `dead` have just died, whether or not Docker has restarted them."""
        for site in self._sites.all:
            states, nodes = site.running(), site.known.inventory.data_nodes
            alive = [node.name for node in nodes if states.get(node.container) == "running" and node.container not in dead]
            in_memory = ask_each(site, alive, "KEYS", "<*>")
            for node in nodes:
                last = self._copies.get(node.container, frozenset())
                if node.name in in_memory:
                    self._copies[node.container] = frozenset(in_memory[node.name])
                elif node.container in dead or node.container not in states:
                    self._copies[node.container] = last & keys_on_disk(site, node)
        declared = {node.container for site in self._sites.all for node in site.known.inventory.data_nodes}
        return {container: keys for container, keys in self._copies.items() if container in declared}

    def batches(self) -> dict[NodeEntry, set[int]]:
        """The batches that each answering data node of the live site holds."""
        site, copies = self._sites.live, self.copies()
        nodes = [site.known.inventory.node(node.name) for node in site.answering() if node.info]
        return {node: {int(key[1:].partition(":")[0]) for key in copies.get(node.container, ())} for node in nodes}

    def write(self, count: int = BATCH) -> Keys:
        """Offer new keys, and return those that are confirmed: in the primary's append-only file, or on all its replicas."""
        site = self._sites.live
        self._batches += 1
        if self._has_expiring_keys:
            self.offer([("SET", f"brief:{self._batches}:{n}", VALUE, "EX", EXPIRY_SECONDS) for n in range(EXPIRING)])
            self.expired_at = time.monotonic() + EXPIRY_SECONDS
        if self._batches == 1:
            self.offer([("SET", f"stock:{number}", VALUE) for number in range(STOCK)])
        else:
            self.offer([("DEL", f"stock:{(self._batches - 2) * DELETED + number}") for number in range(DELETED)])
        accepted = self.offer([("SET", f"<{self._batches}:{number}>", VALUE) for number in range(count)])
        self.written |= accepted
        inventory = site.known.inventory

        def holders(sites: Sequence[Site]) -> Counter:
            copies = self.copies()
            return Counter(
                key for one in sites for node in one.known.inventory.data_nodes for key in copies.get(node.container, ())
            )

        def in_files() -> set[str]:
            return accepted & set().union(*(keys_on_disk(site, node) for node in inventory.data_nodes if has_aof(site)))

        def is_everywhere() -> bool:
            found, wanted = holders(self._sites.all), sum(one.known.inventory.replicas + 1 for one in self._sites.all)
            return all(found[key] >= wanted for key in accepted) and (in_files() == accepted or not has_aof(site))

        comes_true(is_everywhere, COPY_SECONDS, 0.3)
        found = holders([site])
        return frozenset({key for key in accepted if found[key] > inventory.replicas} | in_files())

    def offer(self, commands: Sequence[tuple]) -> set[str]:
        """Send each command to the primary of its key, if there is exactly one; returns the keys that got no error."""
        site, other = self._sites.live, self._sites.other
        primaries = [] if other is not site and other.primaries() else site.primaries()
        shares: dict[str, list[tuple]] = {}
        for command in commands:
            if len(owners := [node.name for node in primaries if owns(node, command[1])]) == 1:
                shares.setdefault(owners[0], []).append(command)

        def send(link: Link) -> set[str]:
            share = shares[link.node.name]
            return {
                command[1] for command, reply in zip(share, link.try_all(share), strict=True) if not isinstance(reply, Refused)
            }

        with Fleet(site.known, user="app") as fleet:
            return {key for keys in fleet.each(send, shares).values() if isinstance(keys, set) for key in keys}

    def add_ballast(self) -> None:
        """Megabytes that cannot be compressed, so that a limited rate shows."""
        chance = random.Random(0)  # noqa: S311 - no secret
        self.offer([("SET", f"ballast:{number}", chance.randbytes(BALLAST_BYTES)) for number in range(BALLAST)])

    def view(self) -> View:
        site = self._sites.live
        inventory, answering = site.known.inventory, site.answering()
        data = [node for node in answering if node.info]
        primaries = [node.name for node in data if node.is_primary]
        parameters = ask_each(site, [node.name for node in data], "CONFIG", "GET", *PARAMETERS)
        nodes = {
            node.name: NodeView(
                inventory.node(node.name).shard,
                node.is_primary,
                sum(last - first + 1 for first, last in node.cluster.slots) if node.cluster else 0,
                pairs(parameters[node.name]),
            )
            for node in data
            if node.name in parameters
        }
        ballast = ask_each(site, primaries, "KEYS", "ballast:*")
        return View(
            nodes,
            keys=frozenset(key for keys in ask_each(site, primaries, "KEYS", "<*>").values() for key in keys),
            ballast_bytes={inventory.node(name).shard: len(keys) * BALLAST_BYTES for name, keys in ballast.items() if keys},
            sentinels=len(answering) - len(data),
            has_new_password=site.known.credentials.password("app") != self._first_passwords[site.name],
            has_tls=all(node.certificate for node in answering),
        )

    def use(self, writes: bool = True) -> tuple[Keys, str]:
        """Read all keys and write some, with the client of the topology. Returns the keys that it found, and its error."""
        access, served = self._sites.live.known, frozenset()
        try:
            with contextlib.closing(plain_client(access)) as client:
                served = frozenset(self.written - set(missing_in(client, Ledger(dict.fromkeys(self.written, VALUE)))))
                for number in range(20 if writes else 0):
                    client.set(f"probe:{number}", VALUE)
            for endpoint in access.inventory.endpoints if writes else ():
                password = access.credentials.password("app")
                with open_client(endpoint.reach("write"), "app", password, ca=access.inventory.ca) as client:
                    client.set("probe:endpoint", VALUE)
        except CLIENT_ERRORS as error:
            return served, f"{type(error).__name__}: {error}"
        return served, ""

    def inspect(self, seconds: float) -> Inspected:
        """What a stack whose status is ok serves. A client repeats a failed request for some seconds, as real ones do."""
        comes_true(lambda: not self.use()[1], seconds, 0.5)
        served, refusal = self.use()
        folders = [site.folder_of(node) for site in self._sites.all for node in site.known.inventory.data_nodes]
        kept = frozenset().union(*(disks.keys_in(folder, *SET_ASIDE) for folder in folders))
        if refusal and not served:  # nothing could be read, which says nothing about the keys
            served = frozenset().union(*self.copies().values())
        return Inspected(served, kept, refusal)
