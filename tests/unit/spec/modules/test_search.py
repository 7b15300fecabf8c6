"""What of Search no server here can show: the forms of Redis 8, and snapshots that mislead."""

import struct

import pytest

from topologies.spec.modules.search import for_any_server
from topologies.spec.modules.search_schema import Schema, with_stored_options
from topologies.spec.modules.search_snapshot import DICTIONARIES, INDEXES, dictionary_names, read_sections

RULE = [b"key_type", b"HASH", b"prefixes", [b""], b"default_score", b"1", b"indexes_all", b"true"]
VECTOR = [b"identifier", b"v", b"attribute", b"v", b"type", b"VECTOR", b"data_type", b"FLOAT32", b"dim", 16]


def schema_of(*attribute):
    return Schema.of({b"index_options": [], b"index_definition": RULE, b"attributes": [[*VECTOR, *attribute]]})


def test_the_options_of_redis_8_are_carried():
    schema = schema_of(b"algorithm", b"HNSW", b"M", 16, b"ef_construction", 200)
    stored = [b"index", 0, 1, b"v", 0, 16, 0, 0, 64, 2, 1, 0, 0, 16, 0, 0, 16, 200, 40, 0.02, b"HASH", 1, b"", 0, 0]
    assert b" ".join(with_stored_options(schema, stored).words()) == (
        b"ON HASH SCORE 1 PREFIX 1  INDEXALL ENABLE SCHEMA v AS v VECTOR HNSW 12 TYPE FLOAT32 DIM 16 M 16 EF_CONSTRUCTION 200 "
        b"EF_RUNTIME 40 EPSILON 0.02"
    )
    assert b"COMPRESSION" not in schema_of(b"algorithm", b"SVS-VAMANA", b"compression", b"NO_COMPRESSION").words()


def test_an_index_that_is_described_in_another_form_has_no_schema():
    assert schema_of(b"index", [b"capacity", 1000]) is None
    assert Schema.of({b"index_name": b"products"}) is None


@pytest.mark.parametrize(
    ("replicated", "sent"),
    [
        (b"_FT._CREATEIFNX i SCHEMA a TEXT", b"FT._CREATEIFNX i SCHEMA a TEXT"),
        (b"FT._DROPINDEXIFX i _FORCEKEEPDOCS", b"FT.DROPINDEX i"),
        (b"ft.drop i", b"FT.DROPINDEX i"),
        (b"FT.SUGADD key word 1", None),
    ],
)
def test_a_definition_is_passed_on_in_its_public_form_and_deletes_no_document(replicated, sent):
    assert for_any_server(replicated.split()) == (sent and sent.split())


@pytest.mark.parametrize("size", [1, 3, 7, 1000])
def test_sections_are_found_in_any_chunks_and_between_keys_that_look_like_them(size):
    term = b"\x05\x04lol\0\x04" + struct.pack("<d", 1)
    dictionaries = DICTIONARIES + b"id\x02\x02\x02\x01\x05\x06slang\0\x02\x01" + term + b"\0"
    snapshot = b"REDIS" + INDEXES + b"id\x02\x41\x00\x05\xc0\x07\0" + b"key" + INDEXES + b"id\x09" + dictionaries + b"\xff"
    indexes, terms = read_sections(snapshot[start : start + size] for start in range(0, len(snapshot), size))
    assert (indexes, dictionary_names(terms)) == ([256, b"7"], [b"slang"])
