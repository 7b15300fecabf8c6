"""Counts and lists keys by slot, across all databases of a server.

CLUSTER COUNTKEYSINSLOT and GETKEYSINSLOT cover only the selected database, and a Valkey 9 cluster can have several. All code that
counts, moves or deletes keys by slot must use this module, so that no database is missed.
"""

from collections import Counter
from collections.abc import Collection, Iterable, Iterator, Sequence
from dataclasses import dataclass
from typing import Any

from redis.crc import key_slot

from topologies.servers.key_connection import KeyLink, RawCommand
from topologies.servers.replies import databases_with_keys, info_fields, ranges_of
from topologies.servers.server_connection import worked

COUNTED_SLOTS = 1024
"""Slots counted per script call, which blocks the server for about a millisecond."""
ESTIMATED_SLOTS = 256
SAMPLES = 3
MEASURED_ELEMENTS = 100
"""Of each collection, when every key is measured. Reading all would block the server."""
LISTED_KEYS = 400
"""Keys listed by one script."""
SEARCHED_KEYS = 2000
"""Maximum keys of a slot that one script call examines. A slot with more is searched with SCAN."""
BATCH_KEYS = 200
BATCH_BYTES = 128_000
"""Maximum size of a batch, unless a single key is larger."""

DATABASES = """
local databases = {}
for number in string.gmatch(redis.call('INFO', 'keyspace'), 'db(%d+):') do databases[#databases + 1] = number end
"""
"""The databases that hold keys. A script returns to the connection's own database by itself."""

COUNT = (
    DATABASES
    + """
local counts = {}
for _, database in ipairs(databases) do
  redis.call('SELECT', database)
  for i = 1, #ARGV, 2 do
    for slot = tonumber(ARGV[i]), tonumber(ARGV[i + 1]) do
      local count = redis.call('CLUSTER', 'COUNTKEYSINSLOT', slot)
      if count > 0 then counts[slot] = (counts[slot] or 0) + count end
    end
  end
end
local found = {}
for slot, count in pairs(counts) do
  found[#found + 1] = slot
  found[#found + 1] = count
end
return found
"""
)

ESTIMATE = (
    DATABASES
    + f"""
local counts, bytes = {{}}, {{}}
for i = 1, #ARGV do counts[i], bytes[i] = 0, 0 end
for _, database in ipairs(databases) do
  redis.call('SELECT', database)
  for i, slot in ipairs(ARGV) do
    local count, sampled, size = redis.call('CLUSTER', 'COUNTKEYSINSLOT', slot), 0, 0
    if count > 0 then
      for _, key in ipairs(redis.call('CLUSTER', 'GETKEYSINSLOT', slot, {SAMPLES})) do
        local usage = redis.call('MEMORY', 'USAGE', key)
        if usage then size = size + usage; sampled = sampled + 1 end
      end
    end
    counts[i] = counts[i] + count
    if sampled > 0 then bytes[i] = bytes[i] + math.floor(size / sampled * count) end
  end
end
return {{counts, bytes}}
"""
)

LIST = (
    DATABASES
    + """
local keys_left, max_keys, max_bytes = tonumber(ARGV[1]), tonumber(ARGV[2]), tonumber(ARGV[3])
local found = {}
for i = 4, #ARGV do
  if keys_left <= 0 then break end
  local listed, batches = 0, {}
  for _, database in ipairs(databases) do
    if listed >= keys_left then break end
    redis.call('SELECT', database)
    local keys = redis.call('CLUSTER', 'GETKEYSINSLOT', ARGV[i], keys_left - listed)
    local batch, bytes = {database, 0}, 0
    for _, key in ipairs(keys) do
      local size = redis.call('MEMORY', 'USAGE', key) or 0
      if #batch > 2 and (#batch - 2 >= max_keys or bytes + size > max_bytes) then
        batch[2] = bytes
        batches[#batches + 1] = batch
        batch, bytes = {database, 0}, 0
      end
      batch[#batch + 1] = key
      bytes = bytes + size
    end
    if #batch > 2 then batch[2] = bytes; batches[#batches + 1] = batch end
    listed = listed + #keys
  end
  found[#found + 1] = {listed, batches}
  keys_left = keys_left - listed
end
return found
"""
)

FIND_LARGE = (
    DATABASES
    + """
local keys_left, from_bytes, listed = tonumber(ARGV[1]), tonumber(ARGV[2]), tonumber(ARGV[3])
local found, handled = {}, 0
for i = 4, #ARGV do
  if keys_left <= 0 then break end
  for _, database in ipairs(databases) do
    redis.call('SELECT', database)
    local keys = redis.call('CLUSTER', 'GETKEYSINSLOT', ARGV[i], listed)
    if #keys == listed then return {handled, found, 1} end
    for _, key in ipairs(keys) do
      local size = redis.call('MEMORY', 'USAGE', key) or 0
      if size >= from_bytes then
        found[#found + 1] = {tonumber(ARGV[i]), tonumber(database), key, size, redis.call('TYPE', key)['ok']}
      end
    end
    keys_left = keys_left - #keys
  end
  handled = handled + 1
end
return {handled, found, 0}
"""
)

SCAN_LARGE = f"""
redis.call('SELECT', ARGV[1])
local found, step = {{}}, redis.call('SCAN', ARGV[2], 'COUNT', {LISTED_KEYS})
for _, key in ipairs(step[2]) do
  local size = redis.pcall('MEMORY', 'USAGE', key)
  if type(size) == 'number' and size >= tonumber(ARGV[3]) then
    found[#found + 1] = {{key, size, redis.call('TYPE', key)['ok']}}
  end
end
return {{step[1], found}}
"""
"""Skips keys in slots that the server does not own: MEMORY USAGE fails for them."""

SCAN_SIZES = f"""
redis.call('SELECT', ARGV[1])
local found, step = {{}}, redis.call('SCAN', ARGV[2], 'COUNT', {LISTED_KEYS})
for _, key in ipairs(step[2]) do
  local size = redis.pcall('MEMORY', 'USAGE', key, 'SAMPLES', {MEASURED_ELEMENTS})
  if type(size) == 'number' then
    local slot = redis.call('CLUSTER', 'KEYSLOT', key)
    if found[#found - 1] ~= slot then found[#found + 1] = slot; found[#found + 1] = 0 end
    found[#found] = found[#found] + size
  end
end
return {{step[1], found}}
"""
"""Returns slots and bytes in turn. A slot may appear more than once."""


@dataclass(frozen=True)
class Size:
    """The key count and estimated memory of one or more slots."""

    keys: int = 0
    bytes: int = 0

    def __add__(self, other: "Size") -> "Size":
        return Size(self.keys + other.keys, self.bytes + other.bytes)


@dataclass(frozen=True)
class KeyBatch:
    """Keys of one slot in one database; `size_bytes` is what they take in memory. With `is_whole`, they move together."""

    slot: int
    database: int
    size_bytes: int
    keys: tuple[bytes, ...]
    is_whole: bool = False


@dataclass(frozen=True)
class LargeKey:
    """A key with its TYPE and memory usage."""

    node: str
    slot: int
    database: int
    name: bytes
    size_bytes: int
    type: str


def used_databases(link: KeyLink) -> list[int]:
    """The databases that hold keys."""
    answer: Any = link.ask("INFO", "keyspace")
    return databases_with_keys(info_fields(answer.decode()))


def count_keys(link: KeyLink, slots: Iterable[int]) -> dict[int, int]:
    """The number of keys in each slot that has any. For slots that the server does not own, see also `hidden_keys.py`."""
    counts: dict[int, int] = {}
    for part in _parts(sorted(slots), COUNTED_SLOTS):
        bounds = [bound for pair in ranges_of(part) for bound in pair]
        found = _run(link, COUNT, *bounds)
        counts.update(zip(found[::2], found[1::2], strict=True))
    return counts


def estimate_sizes(link: KeyLink, slots: Iterable[int]) -> dict[int, Size]:
    """Keys and estimated bytes of slots that the server owns, from a few keys of each."""
    sizes: dict[int, Size] = {}
    for part in _parts(sorted(slots), ESTIMATED_SLOTS):
        counts, sampled_bytes = _run(link, ESTIMATE, *part)
        sizes.update({slot: Size(*found) for slot, *found in zip(part, counts, sampled_bytes, strict=True)})
    return sizes


def measure_bytes(link: KeyLink) -> Counter[int]:
    """The memory usage of each slot that the server owns, from all of its keys."""
    measured: Counter[int] = Counter()
    for database in used_databases(link):
        cursor: Any = b"0"
        while True:
            cursor, found = _run(link, SCAN_SIZES, database, cursor)
            for slot, size in zip(found[::2], found[1::2], strict=True):
                measured[slot] += size
            if cursor == b"0":
                break
    return measured


def list_keys(link: KeyLink, slots: Sequence[int], most_keys: int) -> list[KeyBatch]:
    """Keys of slots that the server owns, in batches ordered by database.

    Only the first keys when there are more than about `most_keys`; no batch means that the slots are empty.
    """
    waiting, batches = list(slots), []
    listed = 0
    while waiting and listed < most_keys:
        found = _run(link, LIST, LISTED_KEYS, BATCH_KEYS, BATCH_BYTES, *waiting)
        for slot, (count, parts) in zip(waiting, found, strict=False):
            batches += [KeyBatch(slot, int(database), size, tuple(keys)) for database, size, *keys in parts]
            listed += count
        del waiting[: len(found)]
    return sorted(batches, key=lambda batch: batch.database)


def large_keys_of(link: KeyLink, slots: Sequence[int], from_bytes: int) -> list[LargeKey]:
    """Keys of at least `from_bytes` in slots that the server owns."""
    waiting, large = list(slots), []
    while waiting:
        handled, found, has_more = _run(link, FIND_LARGE, LISTED_KEYS, from_bytes, SEARCHED_KEYS, *waiting)
        if has_more:
            return _scan_large_keys(link, frozenset(slots), from_bytes)
        large += [
            LargeKey(link.node.name, slot, database, name, size, kind.decode()) for slot, database, name, size, kind in found
        ]
        del waiting[:handled]
    return large


def _scan_large_keys(link: KeyLink, slots: Collection[int], from_bytes: int) -> list[LargeKey]:
    """Find large keys with SCAN: GETKEYSINSLOT has no cursor, and listing a large slot at once would block clients."""
    large: dict[tuple[int, bytes], LargeKey] = {}  # SCAN may return a key twice
    for database in used_databases(link):
        cursor: Any = b"0"
        while True:
            cursor, found = _run(link, SCAN_LARGE, database, cursor, from_bytes)
            for name, size, kind in found:
                large[database, name] = LargeKey(link.node.name, key_slot(name), database, name, size, kind.decode())
            if cursor == b"0":
                break
    return [key for key in large.values() if key.slot in slots]


def _run(link: KeyLink, script: str, *arguments: int | bytes) -> Any:
    command: RawCommand = ("EVAL", script, 0, *arguments)
    return worked(link.raw([command])[0])


def _parts(slots: Sequence[int], size: int) -> Iterator[Sequence[int]]:
    return (slots[start : start + size] for start in range(0, len(slots), size))
