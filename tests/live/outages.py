"""A stack whose nodes are taken away and brought back, and the writes that must survive that."""

import io
import json
import tarfile
from pathlib import Path

from redis.crc import key_slot

from tests.live.harness import Stack
from tests.waiting import wait_until
from topologies.docker.containers.node_containers import Containers
from topologies.docker.containers.unpack import unpack_files
from topologies.docker.volumes.kept_files import list_kept_files
from topologies.health.observing.observation import observe_stack
from topologies.servers.node_connections import Fleet
from topologies.servers.server_connection import Refused
from topologies.util.waiting import retry

SETTLE_SECONDS = 90
DURABLE = {
    "memory": {"maxmemory": "64mb"},
    "persistence": {"policy": "aof", "aof": {"fsync": "always"}},
    "replication": {"min_replicas_to_write": 0, "diskless_sync_delay_seconds": 0},
    "parameters": {"rdbcompression": False},  # so that keys can be found in the bytes of a file
}
SPECS = {
    "replication": {**DURABLE, "topology": "replication", "replicas": 2},
    "sentinel": {
        **DURABLE, "topology": "sentinel", "replicas": 2, "sentinel": {"down_after_seconds": 1, "failover_timeout_seconds": 3},
    },
    "cluster": {**DURABLE, "topology": "cluster", "shards": 3, "replicas": 1, "cluster": {"node_timeout_seconds": 1}},
}  # fmt: skip


class Outages:
    """`confirmed` are the keys that a primary has acknowledged and synced to its disk, whether or not a replica has them."""

    def __init__(self, stack: Stack) -> None:
        self.stack, self.access = stack, stack.access()
        self.inventory = self.access.inventory
        self.containers = Containers(self.inventory)
        self.nodes = [node.name for node in self.inventory.nodes]
        self.data_nodes = [node.name for node in self.inventory.data_nodes]
        self.sentinels = [node.name for node in self.inventory.sentinels]
        self.confirmed: set[str] = set()

    def kill(self, *names: str) -> None:
        self.containers.kill(map(self.inventory.node, names))

    def start(self, *names: str) -> None:
        self.containers.start(map(self.inventory.node, names))

    def run(self, name: str, script: str) -> str:
        return self.containers.run(self.inventory.node(name), script)

    def edit_volume(self, name: str, mount: str, script: str) -> None:
        """Run a script in the volume that a node has at `mount`; the node may be down."""
        container = self.stack.container(name)
        (volume,) = (found["Name"] for found in container.attrs["Mounts"] if found["Destination"] == mount)
        options = {"user": "0", "volumes": [f"{volume}:{mount}"], "network_mode": "none", "remove": True}
        container.client.containers.run(container.image, entrypoint=["sh", "-c", f"cd {mount} && {script}"], **options)

    def ask(self, name: str, *command):
        with Fleet(self.access) as fleet:
            return fleet.links[name].ask(*command)

    def save(self, name: str) -> None:
        """A server refuses SAVE while it writes a snapshot of its own."""
        retry(f"{name} to save", lambda: self.ask(name, "SAVE"), SETTLE_SECONDS, on=Refused)

    def primaries(self) -> list[str]:
        return [node.name for node in observe_stack(self.access).nodes if node.is_primary]

    def await_node(self, name: str, condition) -> None:
        wait_until(name, lambda: "" if condition(state := observe_stack(self.access).of(name)) else str(state), SETTLE_SECONDS)

    def await_sample(self, name: str) -> None:
        """Wait until the node has sampled its offset."""
        now = observe_stack(self.access).of(name).replication

        def missing() -> str:
            _bytes, _written, offset, _noise = self.run(name, f"cat /data/histories/{now.replication_id} || echo 0 0 0 0").split()
            return "" if int(offset) >= now.offset else f"offset {offset} of {now.offset}"

        wait_until(f"a sample of {name}", missing, SETTLE_SECONDS)

    def write(self, prefix: str, count: int = 30) -> set[str]:
        """Offer keys to every data node, as clients with any idea of the primary would; returns those that were confirmed."""

        def offer(link):
            keys = [f"<{prefix}:{link.node.name}:{number}>" for number in range(count)]
            replies = link.try_all([("SET", key, "x") for key in keys])
            return {key for key, reply in zip(keys, replies, strict=True) if not isinstance(reply, Refused)}

        with Fleet(self.access) as fleet:
            written = {key for keys in fleet.each(offer, self.data_nodes).values() if isinstance(keys, set) for key in keys}
        self.confirmed |= written
        return written

    def settle(self) -> None:
        """Wait until the stack is healthy, and every node has reviewed its files since its last full sync."""
        self.stack.wait_healthy(self.access, SETTLE_SECONDS)
        manifest = "appendonlydir/appendonly.aof.manifest"
        note = f"[ ! /data/{manifest} -ef /data/pinned/{manifest} ] || cat /data/pinned/note || :"
        for name in self.data_nodes:
            self.await_node(
                name,
                lambda node: (
                    not node.unpromotable
                    and not node.info.persistence.rewrite_in_progress
                    and node.replication.replication_id in self.run(node.name, note)
                ),
            )

    def unserved(self) -> set[str]:
        served = set()
        for node in observe_stack(self.access).nodes:
            if node.is_primary:
                slots = node.cluster.slots if node.cluster else ((0, 16383),)
                keys = self.ask(node.name, "KEYS", "*")
                served |= {key for key in keys if any(first <= key_slot(key.encode()) <= last for first, last in slots)}
        return self.confirmed - served

    def kept_nodes(self) -> set[str]:
        return {kept.node for kept in list_kept_files(self.inventory, self.data_nodes).folders}

    def copy_kept_files(self, target: Path) -> list[Path]:
        """Copy out every folder that `status` names."""
        folders = []
        for kept in json.loads(self.stack.script("status", "--json").output)["kept_files"]:
            chunks, _ = self.stack.container(kept["node"]).get_archive(kept["path"])
            with tarfile.open(fileobj=io.BytesIO(b"".join(chunks))) as archive:
                unpack_files(archive, target / kept["node"])
            folders.append(target / kept["node"] / Path(kept["path"]).name)
        return folders

    def reset(self) -> None:
        self.start(*self.nodes)
        self.settle()
        self.confirmed.clear()
        for name in self.data_nodes:
            self.run(name, "rm -rf /data/kept")

    def logs(self) -> str:
        return "\n".join(f"--- {name}\n{self.stack.container(name).logs(tail=70).decode()}" for name in self.nodes)
