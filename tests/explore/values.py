"""What the application writes, and which values must result. Pure.

A lane is a group of keys with one hash tag. Each write also appends its number to the lane's journal, in one script. So the
journal says which writes the stack has kept, and in which order, and their replay gives the right value of every other key.
"""

from collections.abc import Mapping, Sequence
from typing import Any

JOURNAL = "journal"
WRITE = "#!lua\nredis.call('RPUSH', KEYS[1], ARGV[1]) return redis.call(ARGV[2], KEYS[2], unpack(ARGV, 3))"
READ = """
local reads = {string = {'GET'}, hash = {'HGETALL'}, list = {'LRANGE', 0, -1}, stream = {'XRANGE', '-', '+'}}
local found = {}
for _, key in ipairs(redis.call('KEYS', ARGV[1] .. '*')) do
  local kind = redis.call('TYPE', key).ok
  found[key:sub(#ARGV[1] + 1)] = {kind, redis.call(reads[kind][1], key, unpack(reads[kind], 2)), redis.call('PTTL', key) >= 0}
end
return cjson.encode(found)
"""

Values = Mapping[str, tuple[Any, bool]]
"""The value of each key of a lane, and whether the key expires."""


def write_of(number: int) -> tuple:
    """The command with this number. No name of a deleted key is used again, so a key that comes back stays visible."""
    turn, place = divmod(number, 12)
    return (
        ("SET", f"item:{turn}", number),
        ("SET", "string", number),
        ("INCRBY", "counter", number),
        ("APPEND", "text", number),
        ("HSET", "hash", turn, number),
        ("RPUSH", "list", number, -number),
        ("XADD", "stream", "*", "number", number),
        ("SET", "session", number, "EX", 3600),
        ("SET", f"brief:{turn}", number, "PX", 1500),
        ("HDEL", "hash", turn - 2),
        ("LPOP", "list"),
        ("DEL", f"item:{turn - 2}"),
    )[place]


def replayed(journal: Sequence[int]) -> Values:
    values: dict[str, Any] = {}
    for number in journal:
        command, key, *words = map(str, write_of(number))
        match command:
            case "SET":
                values[key] = words[0]
            case "INCRBY":
                values[key] = str(int(values.get(key, 0)) + number)
            case "APPEND":
                values[key] = values.get(key, "") + words[0]
            case "HSET":
                values.setdefault(key, {})[words[0]] = words[1]
            case "RPUSH" | "XADD":
                values.setdefault(key, []).extend(words if command == "RPUSH" else words[-1:])
            case "HDEL":
                values.get(key, {}).pop(words[0], None)
            case "LPOP":
                del values.get(key, [])[:1]
            case "DEL":
                values.pop(key, None)
    return {key: (value, key.startswith(("session", "brief"))) for key, value in values.items() if value}


def parsed(reply: Mapping[str, list]) -> tuple[list[int], Values]:
    """The journal and the other keys, from the JSON that READ returns."""
    forms = {
        "hash": lambda words: dict(zip(words[::2], words[1::2], strict=True)),
        "stream": lambda entries: [fields[1] for _, fields in entries],
    }
    values = {key: (forms[kind](value) if kind in forms else value, expires) for key, (kind, value, expires) in reply.items()}
    return [int(number) for number in values.pop(JOURNAL, ((),))[0]], values


def wrong_keys(journal: Sequence[int], found: Values) -> dict[str, str]:
    """What is wrong with each key that the journal does not explain. Brief keys may have expired."""
    expected = replayed(journal)
    return {
        key: f"{str(found.get(key))[-80:]} instead of {str(expected.get(key))[-80:]}"
        for key in sorted(found.keys() | {key for key in expected if not key.startswith("brief")})
        if found.get(key) != expected.get(key)
    }
