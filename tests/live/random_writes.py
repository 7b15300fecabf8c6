"""Seeded random writes of every command family, on few keys that expire soon, are renewed, or lose their expiry."""

import random
import threading
import time
from collections import Counter
from contextlib import contextmanager

import redis

SHORT_MS, LONG_MS = 700, 10_000_000
"""The longest of the short expiries, and the shortest of those that outlast a test."""
KEYS_PER_FAMILY = 12
LIBRARY = "#!lua name=lib%d\nredis.register_function('bump%d', function(keys) return redis.call('INCRBY', keys[1], %d) end)"

# Words in braces are drawn anew: the first letter of a family for a key of it, `any` for a key of any family.
TEMPLATES = """
SET {s} {n} | SET {s} {n} PX {ms} | SET {s} {n} PXAT {at} | SET {s} {n} KEEPTTL | SET {s} {n} NX | SET {s} {n} XX GET
SETEX {s} {sec} {n} | PSETEX {s} {ms} {n} | SETNX {s} {n} | GETSET {s} {n} | GETDEL {s} | APPEND {s} {n} | SETRANGE {s} 1 {n}
GETEX {s} PX {ms} | GETEX {s} PERSIST | INCR {s} | DECR {s} | INCRBY {s} {n} | DECRBY {s} {n} | INCRBYFLOAT {s} {n}
MSET {s} {n} {s} {n} | MSETNX {s} {n} {s} {n} | DELIFEQ {s} {n} | MSETEX 2 {s} {n} {s} {n} PX {ms}
SETBIT {b} {n} 1 | BITOP XOR {b} {b} {b} | BITFIELD {b} INCRBY u8 {n} 3 | PFADD {p} {m} | PFMERGE {p} {p} | PFCOUNT {p}
LPUSH {l} {n} {n} | RPUSH {l} {n} {n} {n} | LPUSHX {l} {n} | RPUSHX {l} {n} | LPOP {l} | RPOP {l} 2 | LSET {l} 0 {n}
LINSERT {l} BEFORE {n} {n} | LREM {l} 1 {n} | LTRIM {l} 0 20 | LMOVE {l} {l} LEFT RIGHT | RPOPLPUSH {l} {l} | LMPOP 2 {l} {l} LEFT
BLPOP {l} 0.001 | BRPOP {l} 0.001 | BLMOVE {l} {l} LEFT LEFT 0.001 | BRPOPLPUSH {l} {l} 0.001 | BLMPOP 0.001 1 {l} RIGHT
SORT {l} STORE {l} | SORT {l} BY nosort GET s:* STORE {l}
SADD {e} {m} {m} {m} | SREM {e} {m} | SPOP {e} | SMOVE {e} {e} {m} | SUNIONSTORE {e} {e} {e} | SINTERSTORE {e} {e} {e}
SDIFFSTORE {e} {e} {e}
ZADD {z} {n} {m} {n} {m} | ZADD {z} GT {n} {m} | ZINCRBY {z} {n} {m} | ZREM {z} {m} | ZPOPMIN {z} | ZPOPMAX {z} | ZMPOP 1 {z} MIN
BZPOPMIN {z} 0.001 | BZPOPMAX {z} 0.001 | BZMPOP 0.001 1 {z} MAX | ZREMRANGEBYRANK {z} 0 0 | ZREMRANGEBYSCORE {z} 0 1
ZREMRANGEBYLEX {z} [x [y | ZUNIONSTORE {z} 2 {z} {z} AGGREGATE MAX | ZINTERSTORE {z} 2 {z} {z} AGGREGATE MIN
ZDIFFSTORE {z} 2 {z} {z} | ZRANGESTORE {z} {z} 0 5
GEOADD {g} {n} {n} {m} | GEOSEARCHSTORE {g} {g} FROMLONLAT 1 1 BYRADIUS 900 km | GEORADIUS {g} 1 1 900 km STORE {g}
GEORADIUSBYMEMBER {g} {m} 900 km STORE {g}
HSET {h} {m} {n} {m} {n} | HMSET {h} {m} {n} | HSETNX {h} {m} {n} | HDEL {h} {m} | HINCRBY {h} {m} {n} | HINCRBYFLOAT {h} {m} {n}
HPEXPIRE {h} {ms} FIELDS 2 {m} {m} | HEXPIRE {h} {sec} FIELDS 1 {m} | HPEXPIREAT {h} {at} FIELDS 2 {m} {m}
HEXPIREAT {h} {secat} FIELDS 1 {m} | HPERSIST {h} FIELDS 2 {m} {m} | HGETEX {h} PX {ms} FIELDS 1 {m} | HGETDEL {h} FIELDS 1 {m}
HGETEX {h} PERSIST FIELDS 1 {m} | HSETEX {h} PX {ms} FIELDS 1 {m} {n} | HSETEX {h} KEEPTTL FIELDS 1 {m} {n}
HSETEX {h} FXX PX {ms} FIELDS 1 {m} {n}
XADD {x} * {m} {n} | XADD {x} MAXLEN ~ 20 * {m} {n} | XADD {x} {id} {m} {n} | XTRIM {x} MAXLEN 10 | XDEL {x} {id}
XSETID {x} {id} | XGROUP CREATE {x} g 0 MKSTREAM | XGROUP CREATE {x} other $ | XGROUP DESTROY {x} other | XGROUP SETID {x} g 0
XGROUP CREATECONSUMER {x} g {m} | XGROUP DELCONSUMER {x} g {m} | XREADGROUP GROUP g {m} COUNT 2 STREAMS {x} >
XACK {x} g {id} | XCLAIM {x} g {m} 0 {id} | XAUTOCLAIM {x} g {m} 0 0 COUNT 1
VADD {v} VALUES 2 {n} 1 {m} | VREM {v} {m} | VSETATTR {v} {m} {json}
PEXPIRE {any} {ms} | PEXPIRE {any} {ms} GT | PEXPIRE {any} {ms} XX | EXPIRE {any} {sec} | PEXPIREAT {any} {at}
EXPIREAT {any} {secat} | PERSIST {any} | DEL {any} | UNLINK {any} {any} | RENAME {s} {s} | RENAME {h} {h} | RENAMENX {l} {l}
COPY {h} {h} REPLACE | COPY {z} {z} | RESTORE {l} {ms} {dump} REPLACE
EVAL {script} 2 {s} {l} | FUNCTION LOAD REPLACE {library} | FUNCTION DELETE lib1 | FCALL bump0 1 {s}
"""
ACROSS_DATABASES = "MOVE {s} {db} | COPY {h} {h} DB {db} REPLACE"
WHOLE_DATABASES = frozenset({"flushall", "flushdb", "swapdb"})
"""They would wipe out the evidence; tests send them at chosen moments."""
NOT_FOR_APPLICATIONS = frozenset(
    {"cluster|flushslot", "migrate", "restore-asking", "pfdebug", "sflush", "function|flush", "function|restore"}
)
FAMILIES = "sbplezghxv"


class RandomWrites:
    """Writes to one server. `succeeded` counts the commands that it has not refused."""

    def __init__(self, connect, seed, databases=1, without=()):
        """`connect` opens a client of a database; `without` are commands that the other side of the test does not have."""
        self._dice = random.Random(seed)  # noqa: S311 - a seed repeats it
        self._clients = [connect(db=number) for number in range(databases)]
        self._write_commands, known = _commands(self._clients[0])
        text = TEMPLATES + (ACROSS_DATABASES if databases > 1 else "")
        templates = [part.split() for line in text.splitlines() for part in line.split("|") if part.strip()]
        self._templates = [words for words in templates if words[0].lower() in known - {*without}]
        self._skipped = {*without, *(() if databases > 1 else ("move",))}
        self._expiries = [words for words in self._templates if "EXPIRE" in words[0] or "PERSIST" in words[0]]
        self._clients[0].rpush("l:dumped", 1, 2)
        self._dump = self._clients[0].dump("l:dumped")
        self.succeeded = Counter()

    def write(self, count):
        for _ in range(count):
            template = self._dice.choice(self._expiries if self._dice.random() < 0.2 else self._templates)
            words = [self._draw(word[1:-1]) if word[0] == "{" else word for word in template]
            try:
                self._dice.choice(self._clients).execute_command(words[0].lower() + " ", *words[1:])  # the space: no callback
            except redis.ResponseError:
                continue
            self.succeeded["|".join(template[: 2 if template[0] in ("XGROUP", "FUNCTION") else 1]).lower()] += 1

    @contextmanager
    def in_background(self):
        """Write until the block ends, or the server refuses it."""
        stop = threading.Event()

        def keep_writing():
            while not stop.wait(0.005):
                self.write(5)

        thread = threading.Thread(target=keep_writing)
        thread.start()
        try:
            yield
        finally:
            stop.set()
            thread.join()

    def untried(self):
        """The server's write commands that have never succeeded."""
        return self._write_commands - {*self.succeeded} - WHOLE_DATABASES - NOT_FOR_APPLICATIONS - self._skipped

    def _draw(self, what):
        dice = self._dice
        if what == "any" or (len(what) == 1 and what in FAMILIES):
            number = dice.randrange(KEYS_PER_FAMILY)
            return f"{dice.choice(FAMILIES) if what == 'any' else what}:{'{tag}' * (number % 2)}{number}"
        ms = dice.randrange(20, SHORT_MS) if dice.random() < 0.6 else LONG_MS + dice.randrange(LONG_MS)
        seconds, now_ms, library = (LONG_MS + ms) // 1000, time.time_ns() // 1_000_000, dice.randrange(2)
        return {
            "n": dice.randrange(10), "m": f"m{dice.randrange(5)}", "db": dice.randrange(len(self._clients)), "dump": self._dump,
            "ms": ms, "at": now_ms + ms, "sec": seconds, "secat": now_ms // 1000 + seconds, "id": f"{dice.randrange(1, 6)}-1",
            "json": f'{{"n":{dice.randrange(10)}}}', "library": LIBRARY % (library, library, dice.randrange(10)),
            "script": "redis.call('RPUSH', KEYS[2], redis.call('INCR', KEYS[1])) redis.call('PEXPIRE', KEYS[1], 300)",
        }[what]  # fmt: skip


def _commands(client):
    """The commands of a server that write, and all."""
    entries = client.execute_command("command ")
    entries += [part for entry in entries for part in entry[9]]
    names = {entry[0].decode().lower(): entry[2] for entry in entries}
    return {name for name, flags in names.items() if b"write" in flags}, {*names}


def outlast_short_expiries():
    """Let time pass, which is the subject here: whatever was given a short expiry is gone afterwards, unless it was renewed."""
    time.sleep((SHORT_MS + 100) / 1000)
