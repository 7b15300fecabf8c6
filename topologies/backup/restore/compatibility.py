"""Whether a running stack can take a backup: file by file, key by key, or not at all. Pure."""

from collections.abc import Iterable, Mapping
from dataclasses import replace

from topologies.backup.repository.manifest import Manifest, ShardRecord, gaps
from topologies.errors import CheckFailed, HoldsData, UsageError
from topologies.health.observing.observation import Observation
from topologies.servers.capacity import Capacity, more_memory
from topologies.servers.replies import Slots, format_slots
from topologies.spec.engine_versions import reads_data_of, release
from topologies.stack.inventory import Inventory, NodeEntry, database_limit
from topologies.util.plural import plural


class FilesDoNotFit(CheckFailed):
    """The stack cannot load the files of the backup as they are. Its keys can be copied one by one (by_copy.py)."""


def reading_problem(source: tuple[str, str], target: tuple[str, str]) -> str | None:
    """Why an engine of some version cannot read the data of another one, and what could; None when it can."""
    writer, reader = release(*source), release(*target)
    if reads_data_of(reader, writer):
        return None
    written, own = " ".join(source), " ".join(target)
    if (writer.name, reader.name) == ("valkey", "redis"):
        return f"{written}, which {own} cannot read; use a stack of valkey"
    wanted = f"engine.version {writer.version}" if writer.name == reader.name else str(writer)
    return f"{written}, which is newer than what {own} reads; give the target {wanted} or later"


def engine_problem(manifest: Manifest, inventory: Inventory) -> str | None:
    """Why the target's engine cannot read the backup, or None."""
    problem = reading_problem((manifest.engine, manifest.version), (inventory.engine.name, inventory.engine.version))
    return f"the backup was made by {problem}" if problem else None


def require_restorable(manifest: Manifest, inventory: Inventory) -> None:
    """Raises CheckFailed when the backup is incomplete, or the target's engine cannot read it."""
    if problem := "; ".join(gaps(manifest)) or engine_problem(manifest, inventory):
        raise CheckFailed(f"{problem}. Nothing was changed")


def require_shard(inventory: Inventory, shard: int) -> None:
    """Raises UsageError when a stack has no shard with this number."""
    if shard not in inventory.shards:
        raise UsageError(f"stack {inventory.stack} has no shard {shard}; it has {', '.join(map(str, inventory.shards))}")


def serving_primaries(observation: Observation, inventory: Inventory) -> dict[str, Slots]:
    """The primaries of a stack with the slots that they serve (none outside a cluster)."""
    found = {}
    for node in inventory.data_nodes:
        state = observation.of(node.name)
        if state.is_primary and (inventory.topology != "cluster" or (state.cluster and state.cluster.slots)):
            found[node.name] = state.cluster.slots if state.cluster else ()
    return found


def assign_files(manifest: Manifest, observation: Observation, inventory: Inventory) -> dict[str, ShardRecord]:
    """Which primary loads the file of which shard: the one that serves exactly its slots. Raises FilesDoNotFit."""
    primaries = serving_primaries(observation, inventory)
    clustered = manifest.topology == "cluster"
    if clustered != (inventory.topology == "cluster") or len(primaries) != len(manifest.shards):
        source, target = f"{len(manifest.shards)} ({manifest.topology})", f"{len(primaries)} ({inventory.topology})"
        raise FilesDoNotFit(f"the number of shards in the backup is {source}, that of stack {inventory.stack} {target}")
    if not clustered:
        return {next(iter(primaries)): manifest.shards[0]}
    by_slots = {slots: name for name, slots in primaries.items()}
    if missing := [format_slots(shard.slots) for shard in manifest.shards if shard.slots not in by_slots]:
        raise FilesDoNotFit(f"no node of stack {inventory.stack} serves exactly the slots {'; or '.join(missing)}")
    return {by_slots[shard.slots]: shard for shard in manifest.shards}


def assign_shard_file(manifest: Manifest, primaries: Mapping[str, Slots]) -> dict[str, ShardRecord]:
    """The files for some primaries of a cluster, whatever slots the others serve. Raises FilesDoNotFit."""
    by_slots = {shard.slots: shard for shard in manifest.shards}
    if moved := [format_slots(slots) for slots in primaries.values() if slots not in by_slots]:
        raise FilesDoNotFit(f"no shard of backup {manifest.id} has exactly the slots {'; or '.join(moved)}")
    return {name: by_slots[slots] for name, slots in primaries.items()}


def require_capacity(
    stack: str, manifest: Manifest, files: Mapping[str, ShardRecord], capacities: Mapping[str, Capacity]
) -> None:
    """Raises CheckFailed when the data is too large for its node, FilesDoNotFit when a server may refuse to load its file.

    A server ends when its file has a key in a database that it does not have, or of a module that it does not know. Whether
    there is one shows only when a server with enough databases loads the files, as `restore_by_copy` does.
    """
    databases = database_limit(manifest.topology, manifest.parameters)
    for name, shard in files.items():
        restarted = replace(capacities[name], backlog_bytes=0)  # its replication backlog is empty then
        if problem := restarted.memory_problem(size := manifest.data_memory_bytes(shard)):
            raise CheckFailed(f"{name} {problem}. Nothing was changed", more_memory(stack, size))
        if capacities[name].databases < databases:
            raise FilesDoNotFit(f"the backup can have keys in {databases} databases, {name} has {capacities[name].databases}")
        if missing := sorted(set(manifest.modules) - capacities[name].modules):
            raise FilesDoNotFit(f"{name} does not have the modules {', '.join(missing)} of the backup's servers")


def require_no_data(observation: Observation, nodes: Iterable[NodeEntry]) -> None:
    """Raises HoldsData when one of these primaries has keys or functions."""
    servers = [info for node in nodes if (info := observation.of(node.name).info)]
    keys, libraries = sum(one.keys for one in servers), sum(one.function_libraries for one in servers)
    if keys or libraries:
        parts = {plural(keys, "key"): keys, f"functions ({libraries} libraries)": libraries}
        held = " and ".join(text for text, count in parts.items() if count)
        raise HoldsData(
            f"stack {observation.stack} holds {held}, which a restore would replace; restore into another stack (--into), or "
            "give "
            "them up with --accept-loss"
        )
