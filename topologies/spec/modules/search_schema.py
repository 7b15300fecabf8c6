"""Turns what Search tells about an index back into the arguments of FT.CREATE. Pure."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any

from topologies.spec.modules.search_snapshot import Value

Words = tuple[bytes, ...]

INDEX_OPTIONS = {
    b"key_type": b"ON", b"filter": b"FILTER", b"default_language": b"LANGUAGE", b"language_field": b"LANGUAGE_FIELD",
    b"default_score": b"SCORE", b"score_field": b"SCORE_FIELD", b"payload_field": b"PAYLOAD_FIELD",
}  # fmt: skip
VECTOR_OPTIONS = {
    b"data_type": b"TYPE", b"dim": b"DIM", b"distance_metric": b"DISTANCE_METRIC", b"M": b"M",
    b"ef_construction": b"EF_CONSTRUCTION", b"ef_runtime": b"EF_RUNTIME", b"graph_max_degree": b"GRAPH_MAX_DEGREE",
    b"construction_window_size": b"CONSTRUCTION_WINDOW_SIZE", b"compression": b"COMPRESSION",
    b"training_threshold": b"TRAINING_THRESHOLD", b"reduced_dim": b"REDUCE",
}  # fmt: skip
WITH_VALUE = frozenset({b"identifier", b"attribute", b"type", b"WEIGHT", b"SEPARATOR", b"coord_system", b"algorithm"})
LAST_FLAGS = (b"SORTABLE", b"UNF", b"NOINDEX")
"""FT.CREATE takes them only after the options of a type, and in this order."""
PHONETIC_BIT, TEMPORARY_BIT = 0x08, 0x200


@dataclass(frozen=True)
class Attribute:
    """`options` are the pairs of FT.INFO. `stored` are further arguments, which only a snapshot tells."""

    options: Mapping[bytes, bytes]
    flags: frozenset[bytes]
    stored: Words = field(default=(), compare=False)

    @classmethod
    def of(cls, described: Sequence[Any]) -> "Attribute":
        words, options, flags = iter(map(_word, described)), {}, set()
        for word in words:
            if word in WITH_VALUE or word in VECTOR_OPTIONS:
                options[word] = next(words)
            else:
                flags.add(word)
        return cls(options, frozenset(flags))

    @property
    def name(self) -> bytes:
        return self.options[b"attribute"]

    def words(self) -> Iterator[bytes]:
        options = self.options
        yield from (options[b"identifier"], b"AS", self.name, options[b"type"])
        if b"algorithm" in options:
            pairs = [(word, options[key]) for key, word in VECTOR_OPTIONS.items() if key in options]
            listed = [*(word for pair in pairs if pair[1] != b"NO_COMPRESSION" for word in pair), *self.stored]
            yield from (options[b"algorithm"], b"%d" % len(listed), *listed)
        else:
            yield from (word for key in (b"WEIGHT", b"SEPARATOR") if options.get(key) for word in (key, options[key]))
            yield from (*filter(None, [options.get(b"coord_system")]), *self.stored)
        yield from (*sorted(self.flags.difference(LAST_FLAGS)), *(flag for flag in LAST_FLAGS if flag in self.flags))


@dataclass(frozen=True)
class Schema:
    """The definition of an index. Two are equal when FT.INFO shows no difference."""

    options: Words
    attributes: tuple[Attribute, ...]
    stored: Words = field(default=(), compare=False)

    @classmethod
    def of(cls, info: Mapping[bytes, Any]) -> "Schema | None":
        """From the reply of FT.INFO; None when that has an unknown form."""
        try:
            schema = cls(tuple(_index_options(info)), tuple(map(Attribute.of, info[b"attributes"])))
            schema.words()
        except KeyError, TypeError, ValueError, StopIteration:
            return None
        return schema

    def words(self) -> Words:
        """The arguments of FT.CREATE after the name."""
        return (*self.options, *self.stored, b"SCHEMA", *(word for attribute in self.attributes for word in attribute.words()))


def _index_options(info: Mapping[bytes, Any]) -> Iterator[bytes]:
    flat = info[b"index_definition"]
    rule = {b"default_score": b"0", **dict(zip(flat[::2], flat[1::2], strict=True))}
    yield from (word for key, option in INDEX_OPTIONS.items() if key in rule for word in (option, _word(rule[key])))
    yield from (b"PREFIX", b"%d" % len(rule[b"prefixes"]), *rule[b"prefixes"])
    yield from (b"INDEXALL", b"ENABLE") if rule.get(b"indexes_all") == b"true" else ()
    yield from info[b"index_options"]
    if (stopwords := info.get(b"stopwords_list")) is not None:
        yield from (b"STOPWORDS", b"%d" % len(stopwords), *sorted(stopwords))


def _word(reply: bytes | int) -> bytes:
    if not isinstance(reply, bytes | int):
        raise TypeError(reply)
    return reply if isinstance(reply, bytes) else b"%d" % reply


def describes(schema: Schema | None, values: Sequence[Value]) -> bool:
    """Whether an index begins with these values of a snapshot: its name, flags, number of attributes and the first of them."""
    if schema is None or not schema.attributes:
        return False
    return list(values[2:4]) == [len(schema.attributes), schema.attributes[0].name] and isinstance(values[1], int)


def with_stored_options(schema: Schema, values: Sequence[Value]) -> Schema:
    """Add what FT.INFO omits, from the index's values in a snapshot: PHONETIC, EF_RUNTIME, EPSILON and TEMPORARY."""
    attributes, place = [], 3
    for attribute in schema.attributes:
        place = values.index(attribute.name, place)
        place += 3 if values[place + 1] else 2  # its path, if that is not its name
        end = next((at for at in range(place, len(values)) if isinstance(values[at], bytes)), len(values))
        attributes.append(replace(attribute, stored=tuple(_stored_options(attribute, values[place:end]))))
        place = end + (attribute.options[b"type"] == b"TAG")  # its separator
    numbers = [value for value in values if isinstance(value, int)]  # the last two: a timeout in ms, and how many aliases follow
    is_temporary = numbers[0] & TEMPORARY_BIT
    return Schema(schema.options, tuple(attributes), (b"TEMPORARY", b"%d" % (numbers[-2] // 1000)) if is_temporary else ())


def _stored_options(attribute: Attribute, numbers: Sequence[Value]) -> Iterator[bytes]:
    """`numbers` are the attribute's types, its flags, and the settings of its type."""
    if int(numbers[1]) & PHONETIC_BIT:
        yield from (b"PHONETIC", b"dm:en")  # every matcher is the same, and the module does not store which was named
    if attribute.options.get(b"algorithm") != b"HNSW":
        return
    known = [int(attribute.options[key]) for key in (b"M", b"ef_construction")]
    found = [at + 2 for at in range(len(numbers) - 2) if list(numbers[at : at + 2]) == known]
    if found and b"ef_runtime" not in attribute.options:
        yield from (b"EF_RUNTIME", b"%d" % int(numbers[found[-1]]))
    if isinstance(numbers[-1], float) and numbers[-1]:
        yield from (b"EPSILON", b"%r" % numbers[-1])
