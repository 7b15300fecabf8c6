"""Replacements for commands in append-only files, so that hash fields whose expiry was renewed or removed survive a late load.

While a server loads, no key counts as expired. Redis 7.4 to 8.8 does not make that exception for fields: HPERSIST, HINCRBY and
HSETEX FXX take a field for missing once its former expiry has passed, although it was there when they were written. HPEXPIREAT
reaches such a field, so the replacements use it first.
"""

import hashlib

from topologies.servers.resp import packed

RENEWALS = (b"HPEXPIREAT", b"HPERSIST", b"HSETEX")
"""A server writes every change of a field's expiry as one of these."""
FAR_FUTURE_MS = b"%d" % 2**45
INCREMENT = b"""
local function expire(at) return redis.call('HPEXPIREAT', KEYS[1], at, 'FIELDS', 1, ARGV[1])[1] == 1 end
local is_revived = redis.call('HPEXPIRETIME', KEYS[1], 'FIELDS', 1, ARGV[1])[1] == -2 and expire('%b')
redis.call('HINCRBY', KEYS[1], ARGV[1], ARGV[2])
if is_revived then expire(1) end
""" % (FAR_FUTURE_MS,)
"""HINCRBY of a field that may have expired. It then stays expired, unless a later command renews it."""
INCREMENT_SHA = hashlib.sha1(INCREMENT, usedforsecurity=False).hexdigest().encode()


def _persist(words: list[bytes]) -> bytes:
    return packed(b"HPEXPIREAT", *words[1:2], FAR_FUTURE_MS, *words[2:]) + packed(*words)


def _increment(words: list[bytes]) -> bytes:
    return packed(b"EVALSHA", INCREMENT_SHA, b"1", *words[1:])


def _set_without_condition(words: list[bytes]) -> bytes:
    """The condition held, or the server would not have written the command."""
    fields = next((index for index in range(2, len(words)) if words[index].upper() == b"FIELDS"), len(words))
    options = [word for word in words[2:fields] if word.upper() not in (b"FXX", b"FNX")]
    return packed(*words[:2], *options, *words[fields:])


REPLACEMENTS = {b"HPERSIST": _persist, b"HINCRBY": _increment, b"HSETEX": _set_without_condition}
