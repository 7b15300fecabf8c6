"""Deletes the keys of hash slots on a server that is in no cluster, and so knows nothing of slots.

Nodes write TRIMSLOTS (Redis 8.4, after an atomic migration) and CLUSTER FLUSHSLOT (Valkey 9) into their append-only files. Only a
node of a cluster can run those.
"""

import hashlib
from collections.abc import Iterable

from topologies.servers.resp import packed

DELETIONS = (b"TRIMSLOTS", b"FLUSHSLOT")
DELETE_SLOTS = b"""
local band, bxor, lshift, rshift, byte, find = bit.band, bit.bxor, bit.lshift, bit.rshift, string.byte, string.find
local doomed, remainders, deleted, database = {}, {}, 0, 0
for i = 1, #ARGV, 2 do
  for slot = tonumber(ARGV[i]), tonumber(ARGV[i + 1]) do doomed[slot] = true end
end
for value = 0, 255 do
  local crc = lshift(value, 8)
  for _ = 1, 8 do crc = bxor(lshift(crc, 1), band(crc, 0x8000) == 0 and 0 or 0x1021) end
  remainders[value] = band(crc, 0xffff)
end

local function slot_of(key)
  local first, last, crc = 1, #key, 0
  local open = find(key, '{', 1, true)
  local close = open and find(key, '}', open + 1, true)
  if close and close > open + 1 then first, last = open + 1, close - 1 end
  for i = first, last do crc = bxor(band(lshift(crc, 8), 0xffff), remainders[bxor(rshift(crc, 8), byte(key, i))]) end
  return crc % 16384
end

while not redis.pcall('SELECT', database).err do
  local cursor = '0'
  repeat
    local step = redis.call('SCAN', cursor, 'COUNT', 1000)
    cursor = step[1]
    for _, key in ipairs(step[2]) do
      if doomed[slot_of(key)] then deleted = deleted + redis.call('DEL', key) end
    end
  until cursor == '0'
  database = database + 1
end
return deleted
"""
"""Takes the first and last slot of each range, works on all databases, and returns the number of deleted keys."""
DELETE_SLOTS_SHA = hashlib.sha1(DELETE_SLOTS, usedforsecurity=False).hexdigest().encode()


def delete_command(ranges: Iterable[tuple[int, int]]) -> tuple[str | bytes | int, ...]:
    return ("EVAL", DELETE_SLOTS, 0, *(slot for bounds in ranges for slot in bounds))


def _trim_slots(words: list[bytes]) -> bytes:
    """TRIMSLOTS RANGES count first last …; another form stays, for the server to refuse."""
    if [word.upper() for word in words[1:2]] != [b"RANGES"]:
        return packed(*words)
    return packed(b"EVALSHA", DELETE_SLOTS_SHA, b"0", *words[3:])


def _flush_slot(words: list[bytes]) -> bytes:
    if len(words) < 3 or words[1].upper() != b"FLUSHSLOT":
        return packed(*words)
    return packed(b"EVALSHA", DELETE_SLOTS_SHA, b"0", words[2], words[2])


REPLACEMENTS = {b"TRIMSLOTS": _trim_slots, b"CLUSTER": _flush_slot}
