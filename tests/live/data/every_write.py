"""One data set that uses every write command, and a reader that sees all of it without the digest."""

from collections.abc import Iterator, Sequence
from typing import Any

from topologies.servers.server_connection import BinaryConnection, Refused

LIBRARY = "#!lua name=%s\nredis.register_function('%s', function() return 1 end)"
ON_DATABASES = """
SET flushed 1; FLUSHALL; SELECT 1; SET flushed 1; FLUSHDB; SET swapped 1; SWAPDB 0 1; SET moved 1; MOVE moved 0; SELECT 0
FUNCTION LOAD <flushed>; FUNCTION FLUSH
"""
"""They leave keys in database 0 only, which a cluster can hold."""
STREAM = "XADD @ 1-1 a 1; XADD @ 2-1 a 2; XADD @ 3-1 a 3; XADD @ 4-1 a 4; XGROUP CREATE @ g 0; XREADGROUP GROUP g c STREAMS @ >"
LIST, SET, ZSET, HASH = "RPUSH @ 3 1 2 5 4", "SADD @ 1 2 three", "ZADD @ 1 a 2 b 3 c 4.5 d", "HSET @ a 1 b 2 c 3"
GEO = "GEOADD @ 13.4 52.5 here 13.5 52.6 near"
ON_KEYS = f"""
SET @ 1; APPEND @ 2; SETRANGE @ 5 x; SETBIT @ 70 1; BITFIELD @ INCRBY u8 0 1; BITOP NOT @2 @; ?BITOP DIFF @3 @ @2
INCR @; INCRBY @ 5; DECR @; DECRBY @ 2; INCRBYFLOAT @ 0.1; GETSET @ 7; INCREX @ BYINT 2 EX 9000; INCREX @2 BYFLOAT 0.5
SETNX @ 1; SETEX @2 9000 1; PSETEX @3 9000000 1; GETEX @ EX 9000; SET @2 2 KEEPTTL; ?SET @3 2 IFEQ 1
MSET @ 1 other:@ 2; MSETNX @2 1 other:@2 2; MSETEX 2 @3 1 other:@3 2 EX 9000; MSETEX 2 @ 3 @2 3 XX PX 9000000
MSET @ 1 @2 1 @3 1 @4 1 @5 1 @6 1; DEL @; UNLINK @2; GETDEL @3; DELEX @4 IFEQ 1; DELIFEQ @5 1; MIGRATE <away> @6 0 9000
MSET @ 1 @2 1 @3 1 @4 1; EXPIRE @ 9000; PEXPIRE @2 9000000; EXPIREAT @3 4000000000; PEXPIREAT @4 4000000000123; PERSIST @
{LIST}; COPY @ @2; COPY @ other:@; RENAME @2 @3; RENAMENX @3 other:@3; SORT @ STORE @4
RESTORE @ 9000000 <dump>; RESTORE-ASKING @2 0 <dump>
PFADD @ a b c; PFADD @2 d; PFMERGE @3 @ @2; PFDEBUG TODENSE @2
{LIST}; LPUSH @ 0; LPUSHX @ a; RPUSHX @ z; LINSERT @ BEFORE 2 x; LSET @ 1 y; LREM @ 1 5; LTRIM @ 1 -1
{LIST} 6 7 8; LPOP @; RPOP @; BLPOP @ 1; BRPOP @ 1; LMPOP 1 @ LEFT; BLMPOP 1 1 @ RIGHT
{LIST}; LMOVE @ @2 LEFT RIGHT; BLMOVE @ other:@ LEFT RIGHT 1; RPOPLPUSH @ @2; BRPOPLPUSH @ @3 1
{SET} 4 5; SREM @ 1; SMOVE @ @2 2; SPOP @; SUNIONSTORE @3 @ @2; SINTERSTORE @4 @ @3; SDIFFSTORE other:@ @3 @2
{ZSET}; ZINCRBY @ 0.1 a; ZRANGESTORE @2 @ 0 1; ZUNIONSTORE @3 2 @ @2; ZINTERSTORE @4 2 @ @2; ZDIFFSTORE other:@ 2 @ @2
{ZSET} 5 e 6 f 7 g 8 h; ZREM @ a; ZPOPMIN @; ZPOPMAX @; BZPOPMIN @ 1; BZPOPMAX @ 1; ZMPOP 1 @ MIN; BZMPOP 1 1 @ MAX
{ZSET}; ZREMRANGEBYLEX @ - [a; ZREMRANGEBYRANK @ 0 0; ZREMRANGEBYSCORE @ 4 5
{GEO}; GEORADIUS @ 13.4 52.5 1 km STORE @2; GEORADIUSBYMEMBER @ here 99 km STOREDIST @3
{GEO}; GEOSEARCHSTORE other:@ @ FROMMEMBER here BYRADIUS 99 km
{HASH}; HMSET @ d 4; HSETNX @ e 5; HINCRBY @ a 2; HINCRBYFLOAT @ b 0.5; HDEL @ c; HGETDEL @ FIELDS 1 d
{HASH} d 4; HEXPIRE @ 9000 FIELDS 1 a; HPEXPIRE @ 9000000 FIELDS 1 b; HEXPIREAT @ 4000000000 FIELDS 1 c; HPERSIST @ FIELDS 1 a
{HASH}; HPEXPIREAT @ 4000000000123 FIELDS 1 a; HSETEX @ EX 9000 FIELDS 1 d 4; HGETEX @ EX 9000 FIELDS 1 b; HINCRBY @ a 1
{STREAM}; XACK @ g 1-1; XCLAIM @ g d 0 2-1; XAUTOCLAIM @ g e 0 3-1 COUNT 1; XDEL @ 4-1; XTRIM @ MAXLEN 2; XSETID @ 9-1
{STREAM}; XGROUP CREATECONSUMER @ g d; XGROUP DELCONSUMER @ g c; XGROUP SETID @ g 2-1; XGROUP CREATE @ h $; XGROUP DESTROY @ h
{STREAM}; XACKDEL @ g DELREF IDS 1 1-1; XDELEX @ KEEPREF IDS 1 2-1; ?XTRIM @ MAXLEN 1 DELREF
{STREAM}; XNACK @ g FAIL IDS 1 3-1; XNACK @ g SILENT IDS 1 1-1; XNACK @ g FATAL IDS 1 2-1
{STREAM}; XNACK @ g FAIL IDS 2 1-1 2-1; ?XREADGROUP GROUP g d COUNT 1 CLAIM 0 STREAMS @ >
{STREAM}; XCFGSET @ IDMP-DURATION 9000; XIDMPRECORD @ producer first 1-1; ?XADD @ IDMP producer second * a 5
ARSET @ 5 a 1.5 007; ARMSET @ 0 b 100000 c; ARINSERT @ d; ARSEEK @ 20; ARDEL @ 5; ARDELRANGE @ 6 6; ARRING @2 3 a b c d
ARSET @ 9007199254740993 odd; ARSET @ 18446744073709551614 last; ARSET @2 0 <many>; ARSET @3 0 a; ARSEEK @3 18446744073709551615
VADD @ VALUES 2 1 2 a; VADD @ VALUES 2 3 1 b; VADD @ VALUES 2 0 1 c; VSETATTR @ a {{"n":1}}; VREM @ c
RPUSH @ <many>; SADD @2 <many>; SADD @3 a <many>; HSET @4 <many>; ZADD @5 <many>; XADD @6 1-1 <many>
FUNCTION LOAD <deleted>; FUNCTION LOAD <restored>; <save functions>; FUNCTION DELETE deleted; FUNCTION DELETE restored
FUNCTION RESTORE <functions>
"""
"""In each line, `@` is another hash tag. `?` marks an option that not every server has. `<many>` makes the large encodings."""
NOT_IN_THE_DIGEST = ("XCFGSET", "XIDMPRECORD")
"""What servers remember of idempotent producers expires by itself. It is copied, as `read_value` shows, but not hashed."""
CHANGES_BY_ITSELF = (b"seen-time", b"active-time", b"radix-tree-keys", b"radix-tree-nodes", b"iids-added", b"iids-duplicates")


def write_commands(server: BinaryConnection) -> set[str]:
    """The write commands that a server lists."""
    entries = server.ask("COMMAND", "INFO", *server.ask("COMMAND", "LIST"))
    return {entry[0].decode().lower() for entry in entries if b"write" in entry[2]}


def succeeded_commands(server: BinaryConnection) -> set[str]:
    """The commands that have run without an error, by the server's own count."""
    found = set()
    for line in server.ask("INFO", "commandstats").decode().splitlines()[1:]:
        name, _, figures = line.removeprefix("cmdstat_").partition(":")
        counts = dict(figure.split("=") for figure in figures.split(","))
        found |= {name.lower()} if int(counts["calls"]) > int(counts["failed_calls"]) else set()
    return found


def commands_of(server: BinaryConnection, script: str, away: str, tags: Sequence[str] = ()) -> Iterator[tuple[int, list, bool]]:
    """Line number and words of each command that the server knows, and whether it may refuse them.

    `away` is a server to which MIGRATE may send a key. With `tags`, all keys of a line have the hash tag at its number.
    """
    known = {name.decode().upper() for name in server.ask("COMMAND", "LIST")}
    dumped = f"{{{tags[0]}}}dumped" if tags else "dumped"
    dump = server.ask_all([("RPUSH", dumped, 1, 2), ("DUMP", dumped), ("DEL", dumped)])[1]
    values = {"<dump>": [dump], "<away>": away.split(":"), "<many>": range(1200)}
    values |= {f"<{name}>": [LIBRARY % (name, name)] for name in ("flushed", "deleted", "restored")}
    for number, line in enumerate(script.strip().splitlines()):
        named = line.replace("@", f"{{{tags[number]}}}") if tags else line.replace("other:@", f"other:{number}:")
        for command in named.replace("@", f"{{{number}}}").split("; "):
            words = [part for word in command.lstrip("?").split() for part in values.get(word, [word])]
            if command == "<save functions>":
                values["<functions>"] = [server.ask("FUNCTION", "DUMP")]
            elif words[0] in known:
                yield number, words, command.startswith("?")


def run_writes(server: BinaryConnection, script: str, away: str, after_each=lambda _: None) -> None:
    """Run the commands that the server knows."""
    for _, words, may_be_refused in commands_of(server, script, away):
        try:
            server.ask(*words)
        except Refused as error:
            assert may_be_refused, f"{words[:9]}: {error}"
        else:
            after_each(words)


def read_contents(*servers: BinaryConnection, database: int = 0) -> dict[Any, Any]:
    """One database of these servers, and the function libraries of the first."""
    found: dict[Any, Any] = {"functions": sorted(library[1] for library in servers[0].ask("FUNCTION", "LIST"))}
    for server in servers:
        server.ask("SELECT", database)
        for key in server.ask("KEYS", "*"):
            assert key not in found, f"{key!r} is on two servers"
            if not key.startswith(b"redis-topologies:"):
                found[key] = (server.ask("PEXPIRETIME", key), read_value(server, key))
    return found


def read_value(server: BinaryConnection, key: bytes) -> Any:
    def ask(name, *arguments):
        return server.ask(name, key, *arguments)

    def hash_fields():
        names = sorted(ask("HKEYS"))
        can_expire = server.ask("COMMAND", "INFO", "HPEXPIRETIME")[0]
        return names, ask("HMGET", *names), can_expire and ask("HPEXPIRETIME", "FIELDS", len(names), *names)

    def stream():
        is_7_0 = not server.ask("COMMAND", "INFO", "WAITAOF")[0]  # which does not propagate the counter of XREADGROUP
        left_out = (*CHANGES_BY_ITSELF, b"entries-read", b"lag") if is_7_0 else CHANGES_BY_ITSELF
        return _without_fields(server.ask("XINFO", "STREAM", key, "FULL", "COUNT", 0), left_out)

    readers = {
        b"string": lambda: ask("GET"),
        b"list": lambda: ask("LRANGE", 0, -1),
        b"set": lambda: sorted(ask("SMEMBERS")),
        b"zset": lambda: ask("ZRANGE", 0, -1, "WITHSCORES"),
        b"hash": hash_fields,
        b"stream": stream,
        b"array": lambda: (ask("ARSCAN", 0, 2**64 - 2), ask("ARNEXT")),
        b"vectorset": lambda: {name: (ask("VEMB", name), ask("VGETATTR", name)) for name in ask("VRANDMEMBER", 100)},
        b"tally-sum": lambda: ask("TALLY.GET"),
    }
    return readers[ask("TYPE")]()


def _without_fields(reply: Any, names: tuple[bytes, ...]) -> Any:
    if not isinstance(reply, list):
        return reply
    pairs = zip([None, *reply], reply, strict=False)
    return [_without_fields(value, names) for before, value in pairs if before not in names]
