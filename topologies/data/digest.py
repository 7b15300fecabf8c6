"""The definition of digests, and their comparison. Pure; the hashes of keys are computed by digest.lua and short_strings.py.

Definition. `frame(x)` is the length of x in decimal, a colon, and x; H is SHA-1, read as a number. The hash of a key is

    H( frame(database) frame(key) frame(type) frame(expiry) body )

with the expiry as PEXPIRETIME gives it (Unix time in ms, -1 for none) and the body as 40 hex digits: the sum modulo 2^160 of

    string   H( frame(i) chunk )                       chunks of 64 KiB, i from 0; nothing for the empty string
    list     H( frame(i) frame(element) )              i from 0
    set      H( frame(member) )
    hash     H( frame(field) frame(value) frame(-1) )  of fields without an expiry of their own
    zset     H( frame(member) frame(score) )           the score as C's %.17g
    stream   H( "e" frame(id) frame(field) frame(value) … ) of entries, "m" last id, max deleted id, entries added; "g" group,
             last delivered id, entries read; "c" group, consumer; "p" group, id, consumer, time of delivery in ms (0 after
             XNACK), deliveries
    array    H( frame(index) frame(value) ) of elements, and H( "n" frame(next index of ARINSERT) ), -1 when there is none
    vectorset  H( "v" frame(element) frame(attributes) frame(word) … ) with the words that VEMB gives with RAW
    time series, Top-K, t-digest, suggestions  H( frame(word) … ) of each list of words that spec/modules/values.lua gives
    others   H( "d" DUMP without its version and checksum ), which depends on the engine's encoding

and that of a field that expires at t (Unix time in ms), apart from its key, because the hash without it is still the same hash,

    H( frame(database) frame(key) "f" frame(t) frame(field) frame(value) )

The digest is the sum of the hashes of all keys and such fields modulo 2^160. A sum does not depend on order, parts can be
added, and a key that is on two shards counts twice, while XOR would cancel it out. Data sets that differ by accident have the
same digest with probability 2^-160; somebody who chooses the data could make two that collide.

Because keys expire, a digest is split into parts: keys without an expiry, and keys that expire before, between and after some
boundaries. Fields of hashes are split likewise; a hash in which all fields expire belongs to the part of the last one. Two
digests with the same boundaries are compared without the parts that have begun to expire.

Catalogues keep digests, so the hash of a key may change only with a new `DEFINITION`, and only for keys that `compare` can tell.
"""

import hashlib
import logging
from bisect import bisect_right
from collections.abc import Callable, Container, Iterable, Mapping, Sequence
from dataclasses import KW_ONLY, dataclass, field, replace
from typing import Any

from topologies.errors import InvalidInput

DEFINITION = 3
"""Definition 2 hashed all keys of modules by their DUMP. Definition 1 also did so with arrays, and hashed the clock for pending
entries without a consumer."""
MODULUS = 1 << 160
HEX_DIGITS = 40
RECORD_LENGTH = HEX_DIGITS + 1
"""A hash and the letter of its part, as digest.lua writes them."""
NEVER = "-"
"""The letter of the keys without an expiry."""
MOST_READINGS = 3
HORIZONS_MS = (
    100,
    250,
    500,
    *(1000 * seconds for seconds in (1, 2, 4, 8, 15, 30)),
    *(60_000 * minutes for minutes in (1, 2, 5, 10, 20, 30)),
    *(3_600_000 * hours for hours in (1, 2, 6, 12)),
    *(86_400_000 * days for days in (1, 2, 7, 30, 90, 365)),
)
"""Boundaries of a new digest, from its beginning on: as many as there are letters, so that a comparison leaves out little."""

log = logging.getLogger(__name__)


def frame(data: bytes) -> bytes:
    """Bytes after their length, so that different sequences never look the same."""
    return b"%d:%b" % (len(data), data)


def whole(number: int) -> bytes:
    """An integer as Lua's %.0f writes it."""
    return b"%.0f" % number


def hash_number(data: bytes) -> int:
    """H in the definition."""
    return int.from_bytes(hashlib.sha1(data, usedforsecurity=False).digest(), "big")


def key_head(database: int, key: bytes, kind: bytes, expiry_ms: int) -> bytes:
    return frame(b"%d" % database) + frame(key) + frame(kind) + frame(whole(expiry_ms))


def key_hash(database: int, key: bytes, kind: bytes, expiry_ms: int, body: int) -> int:
    """The hash of a key, computed from the sum over its elements."""
    return hash_number(key_head(database, key, kind, expiry_ms) + b"%040x" % (body % MODULUS))


@dataclass(frozen=True)
class Part:
    """A number of keys, and the sum of their hashes."""

    keys: int = 0
    total: int = 0

    def __add__(self, other: "Part") -> "Part":
        return Part(self.keys + other.keys, (self.total + other.total) % MODULUS)

    def __neg__(self) -> "Part":
        return Part(-self.keys, -self.total % MODULUS)

    @property
    def hex(self) -> str:
        return f"{self.total:040x}"


def sum_records(records: str, parts: dict[str, Part]) -> None:
    """Add a batch of records to `parts`, by letter."""
    sums: dict[str, list[int]] = {}
    for start in range(0, len(records), RECORD_LENGTH):
        number = int(records[start : start + HEX_DIGITS], 16)
        sums.setdefault(records[start + HEX_DIGITS], []).append(number)
    for letter, numbers in sums.items():
        parts[letter] = parts.get(letter, Part()) + Part(len(numbers), sum(numbers))


def add_by_letter(first: Mapping[str, Part], second: Mapping[str, Part]) -> dict[str, Part]:
    return {letter: first.get(letter, Part()) + second.get(letter, Part()) for letter in first.keys() | second.keys()}


# digest.lua and the catalogues name each part by one letter. These three functions are all that knows how it is spelled.
def _key_letter(boundaries_passed: int) -> str:
    return chr(ord("A") + boundaries_passed)


def _field_letter(boundaries_passed: int) -> str:
    return chr(ord("a") + boundaries_passed)


def holds_fields(letter: str) -> bool:
    """Whether this part counts fields of hashes that have an expiry of their own. All other parts count keys."""
    return letter.islower()


def letter_of(expiry_ms: int, boundaries_ms: Sequence[int]) -> str:
    """The letter of the part for a key with this expiry."""
    if expiry_ms < 0:
        return NEVER
    return _key_letter(bisect_right(boundaries_ms, expiry_ms))


def end_of(expiry_ms: int, lasting: bool, longest_ms: int) -> int:
    """When a key disappears, -1 for never: at its own expiry, or with the last field of a hash in which no field is `lasting`."""
    if lasting or longest_ms < 0:
        return expiry_ms
    return longest_ms if expiry_ms < 0 else min(expiry_ms, longest_ms)


def keys_in(parts: Mapping[str, Part]) -> int:
    """The number of keys in these parts, without fields."""
    return sum(part.keys for letter, part in parts.items() if not holds_fields(letter))


def fields_in(parts: Mapping[str, Part]) -> int:
    """The number of fields in these parts that have an expiry of their own."""
    return sum(part.keys for letter, part in parts.items() if holds_fields(letter))


@dataclass(frozen=True)
class Digest:
    """The digest of a server, a shard or a stack. Digests with the same boundaries can be added."""

    boundaries_ms: tuple[int, ...]
    parts: Mapping[str, Part] = field(default_factory=dict)
    """Keys and fields by the letter of their expiry."""
    _: KW_ONLY
    libraries: frozenset[str] = frozenset()
    """The hashes of the function libraries."""
    opaque: int = 0
    """The number of keys of modules."""
    changes: int = 0
    """What was written, expired or evicted during the reading. Unless it is 0, the digest shows no single moment."""
    began_ms: int = 0
    """A Unix time of the servers, as is `ended_ms`."""
    ended_ms: int = 0
    dumps: Mapping[str, Part] = field(default_factory=dict)
    """What the values of opaque keys add to each part."""
    has_unowned: bool = False
    """Whether streams have pending entries without a consumer."""
    definition: int = DEFINITION
    answers: Mapping[str, Part] = field(default_factory=dict)
    """The share of `dumps` that was hashed by what a module answers."""
    modules: frozenset[str] = frozenset()
    """The name and version of each module that has answered."""

    @property
    def all(self) -> Part:
        """All keys together."""
        return Part(keys_in(self.parts), add_parts(self.parts.values()).total)

    @property
    def expiring(self) -> int:
        """The number of keys that will expire."""
        return self.all.keys - self.parts.get(NEVER, Part()).keys

    def __add__(self, other: "Digest") -> "Digest":
        if self.boundaries_ms != other.boundaries_ms:
            raise InvalidInput("digests with different expiry boundaries cannot be added")
        return Digest(
            boundaries_ms=self.boundaries_ms,
            parts=add_by_letter(self.parts, other.parts),
            libraries=self.libraries | other.libraries,
            opaque=self.opaque + other.opaque,
            changes=self.changes + other.changes,
            began_ms=min(self.began_ms, other.began_ms),
            ended_ms=max(self.ended_ms, other.ended_ms),
            dumps=add_by_letter(self.dumps, other.dumps),
            has_unowned=self.has_unowned or other.has_unowned,
            definition=min(self.definition, other.definition),
            answers=add_by_letter(self.answers, other.answers),
            modules=self.modules | other.modules,
        )

    @property
    def dumped(self) -> int:
        """The number of keys that were hashed by their DUMP."""
        return self.opaque - add_parts(self.answers.values()).keys

    def without_dumps(self, keep_answers: bool = False) -> "Digest":
        """With only the database, name, type and expiry of each opaque key, or of each that was hashed by its DUMP."""
        without_values = add_by_letter(self.parts, {letter: -part for letter, part in self.dumps.items()})
        if not keep_answers:
            return replace(self, parts=without_values, dumps={}, answers={})
        answered_values = {letter: Part(0, part.total) for letter, part in self.answers.items()}
        return replace(self, parts=add_by_letter(without_values, answered_values), dumps=answered_values)

    def to_data(self) -> dict[str, Any]:
        """As JSON, for `of_data`."""
        return {
            "digest": self.all.hex,
            "keys": self.all.keys,
            "boundaries_ms": list(self.boundaries_ms),
            "parts": _parts_to_data(self.parts),
            "libraries": sorted(self.libraries),
            "opaque": self.opaque,
            "changes": self.changes,
            "began_ms": self.began_ms,
            "ended_ms": self.ended_ms,
            "dumps": {letter: part.hex for letter, part in sorted(self.dumps.items())},
            "has_unowned": self.has_unowned,
            "definition": self.definition,
            "answers": _parts_to_data(self.answers),
            "modules": sorted(self.modules),
        }


def _parts_to_data(parts: Mapping[str, Part]) -> dict[str, Any]:
    return {letter: {"keys": part.keys, "digest": part.hex} for letter, part in sorted(parts.items())}


def _parts_of_data(data: Mapping[str, Any]) -> dict[str, Part]:
    return {letter: Part(int(part["keys"]), int(part["digest"], 16)) for letter, part in data.items()}


def of_data(data: Mapping[str, Any]) -> Digest:
    """Read what `to_data` returned; raises InvalidInput."""
    try:
        return Digest(
            boundaries_ms=tuple(int(value) for value in data["boundaries_ms"]),
            parts=_parts_of_data(data["parts"]),
            libraries=frozenset(str(value) for value in data["libraries"]),
            opaque=int(data["opaque"]),
            changes=int(data["changes"]),
            began_ms=int(data["began_ms"]),
            ended_ms=int(data["ended_ms"]),
            dumps={letter: Part(0, int(total, 16)) for letter, total in data.get("dumps", {}).items()},
            has_unowned=bool(data.get("has_unowned")),
            definition=int(data.get("definition", 1)),
            answers=_parts_of_data(data.get("answers", {})),
            modules=frozenset(str(value) for value in data.get("modules", ())),
        )
    except (KeyError, TypeError, ValueError, AttributeError) as error:
        raise InvalidInput(f"this is no digest as `digest --json` prints it: {error!r}") from None


def add_parts(parts: Iterable[Part]) -> Part:
    return sum(parts, Part())


def boundaries_from(now_ms: int) -> tuple[int, ...]:
    """The boundaries of a digest that begins now."""
    return tuple(now_ms + horizon for horizon in HORIZONS_MS)


@dataclass(frozen=True)
class Comparison:
    """The result of comparing two digests.

    `left_out` and `left_out_fields` count the keys and fields of hashes that may have expired meanwhile. All of them are gone at
    `left_out_until_ms` (Unix time), unless they are written again; None when that is not known.

    A difference proves nothing unless it is `certain`, because data changed while a digest was read, or an earlier release
    hashed it in another way. `left_out_values` counts opaque keys of which only the name, type and expiry were compared.
    """

    differences: tuple[str, ...]
    compared: int
    left_out: int
    _: KW_ONLY
    certain: bool
    left_out_fields: int = 0
    left_out_until_ms: int | None = None
    left_out_values: int = 0

    @property
    def equal(self) -> bool:
        return not self.differences


def compare(first: Digest, second: Digest) -> Comparison:
    """Compare two digests with the same boundaries; raises InvalidInput when they differ.

    Parts that had begun to expire when the later digest ended are left out: their keys may be gone on one side only.
    """
    if first.boundaries_ms != second.boundaries_ms:
        raise InvalidInput("these digests were taken with different boundaries of expiry; take the second --against the first")
    ended_ms = max(first.ended_ms, second.ended_ms)
    lasting = _lasting_parts(first.boundaries_ms, ended_ms)
    first_lasting, first_expiring = _split_parts(first, lasting)
    _, second_expiring = _split_parts(second, lasting)

    differences = _find_differences(first, second, lasting)
    doubt = _why_uncertain(first, second)
    if differences and doubt:
        log.info("a difference of two digests proves nothing, because %s", doubt)

    later_boundaries = (boundary for boundary in first.boundaries_ms if boundary > ended_ms)
    return Comparison(
        differences=tuple(differences),
        compared=keys_in(first_lasting),
        left_out=max(keys_in(first_expiring), keys_in(second_expiring)),
        certain=doubt is None,
        left_out_fields=max(fields_in(first_expiring), fields_in(second_expiring)),
        left_out_until_ms=next(later_boundaries, None),
    )


def _lasting_parts(boundaries_ms: Sequence[int], ended_ms: int) -> dict[str, str]:
    """The parts of which nothing had expired at `ended_ms`: their letters and their descriptions."""
    descriptions = {NEVER: "keys without expiry"}
    for boundaries_passed, boundary in enumerate(boundaries_ms, start=1):
        if boundary > ended_ms:
            descriptions[_key_letter(boundaries_passed)] = f"keys that expire after {boundary} ms"
            descriptions[_field_letter(boundaries_passed)] = f"fields of hashes that expire after {boundary} ms"
    return descriptions


def _split_parts(digest: Digest, letters: Container[str]) -> tuple[dict[str, Part], dict[str, Part]]:
    """The parts with these letters, and the others."""
    chosen = {letter: part for letter, part in digest.parts.items() if letter in letters}
    others = {letter: part for letter, part in digest.parts.items() if letter not in letters}
    return chosen, others


def _find_differences(first: Digest, second: Digest, descriptions: Mapping[str, str]) -> list[str]:
    """Describe what differs in these parts, and in the function libraries."""
    differences = []
    for letter, description in descriptions.items():
        here = first.parts.get(letter, Part())
        there = second.parts.get(letter, Part())
        if here.keys != there.keys:
            differences.append(f"{description}: {here.keys:,} and {there.keys:,}")
        elif here.total != there.total:
            differences.append(f"{description}: {here.keys:,} on both sides, but something in them differs")
    if first.libraries != second.libraries:
        differences.append(f"function libraries: {len(first.libraries)} and {len(second.libraries)}, not the same ones")
    return differences


def _why_uncertain(first: Digest, second: Digest) -> str | None:
    """Why the same data could have given different digests, or None."""
    if first.changes or second.changes:
        return "the data changed while it was read"
    if min(first.definition, second.definition) <= 1:
        if first.opaque != second.opaque:
            return "definition 1 counted arrays, and at first vector sets, as keys of modules"
        if first.has_unowned or second.has_unowned:
            return "definition 1 hashed the clock for pending entries without a consumer"
    return _why_answers_may_differ(first, second)


def _why_answers_may_differ(first: Digest, second: Digest) -> str | None:
    """Why modules could have given different answers about the same values, or None."""
    if first.answers and second.answers:
        if first.modules != second.modules:
            return "other versions of a module write numbers and defaults in other ways"
    elif (first.answers or second.answers) and first.definition != second.definition:
        return "an earlier definition hashed the keys of modules by their DUMP"
    return None


def compare_copies(first: Digest, second: Digest) -> Comparison:
    """As `compare`, for data whose opaque keys were loaded from the same bytes, which a checksum has proven.

    Their DUMP can differ all the same: with the order of a module's hash table, its version, or `rdbcompression`. Then their
    values are left out. The answers of modules are compared even so, if the same versions gave them. A digest of definition 1
    cannot leave them out, so a difference is not certain.
    """
    with_values = compare(first, second)
    if with_values.equal or not first.opaque:
        return with_values
    if min(first.definition, second.definition) == 1:
        log.info("a difference of two digests proves nothing, because definition 1 cannot leave out the values of modules")
        return replace(with_values, certain=False)

    keep_answers = _why_answers_may_differ(first, second) is None
    without_values = compare(first.without_dumps(keep_answers), second.without_dumps(keep_answers))
    if not without_values.equal:
        return without_values
    left_out_values = first.dumped if keep_answers else first.opaque
    log.info("two digests differ only in the values of modules, so %d of those are left out", left_out_values)
    return replace(without_values, left_out_values=left_out_values)


def compare_until_certain(
    expected: Digest, read: Callable[[], Digest], how: Callable[[Digest, Digest], Comparison] = compare
) -> Comparison:
    """Compare `expected` with what `read` returns, reading again while a difference proves nothing.

    A difference is certain when nothing changed during the reading, or when two readings in a row agree with each other: what
    expires all the time is in no compared part, and an element that a shrinking table returned twice is not returned twice again.
    """
    previous: Digest | None = None
    for _ in range(MOST_READINGS):
        found = read()
        comparison = how(expected, found)
        if comparison.equal or comparison.certain:
            break
        if previous is not None and compare(previous, found).equal:
            log.info("two readings in a row agree, so the changes during them explain no difference")
            return how(expected, replace(found, changes=0))
        previous = found
    return comparison
