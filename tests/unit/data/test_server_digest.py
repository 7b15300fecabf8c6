"""Reading a server whose data changes by itself: it always ends, and says what changed."""

from collections.abc import Callable
from typing import Any

import pytest

from topologies.data.digest import NEVER, Digest, Part, boundaries_from, compare_until_certain
from topologies.data.server_digest import TRIES, DigestReader
from topologies.servers.server_connection import Refused

BOUNDARIES = boundaries_from(1_800_000_000_000)
SUM = b"%040x" % 7
KEY = b"sessions"


class Server:
    """One key that is too large for a single call. `found` elements are read of it, out of `length`."""

    def __init__(self, kind: bytes, length: int, found: int) -> None:
        self.kind, self.length, self.found = kind, length, found
        self.readings = 0
        self.error = ""

    def __call__(self, name: str, *arguments: Any) -> Any:
        if name == "EVALSHA_RO":
            return self.run_script(arguments[2])
        answers = {
            "INFO": b"db0:keys=1", "TIME": [b"1800000000", b"0"], "FUNCTION": [], "COMMAND": [], "DBSIZE": 1,
        }  # fmt: skip
        return answers.get(name, self.length)

    def run_script(self, mode: str) -> list[Any]:
        if mode == "scan":
            return [b"0", b"", [], [[KEY, self.kind, b"-1"]], [], 0, -1]
        self.readings += 1
        if self.error:
            raise Refused(self.error)
        return [b"", SUM, self.found, b"", 1, b"-1", 0, -1]


def test_a_database_is_selected_wherever_the_connection_was_left() -> None:
    server, asked = Server(b"set", length=1, found=1), []
    DigestReader(lambda *command: asked.append(command) or server(*command), BOUNDARIES).read()
    assert asked.index(("SELECT", 0)) < asked.index(("DBSIZE",))


def test_fields_that_expired_and_are_still_counted_do_not_keep_a_hash_from_being_read() -> None:
    server = Server(b"hash", length=5000, found=4990)
    found = DigestReader(server, BOUNDARIES).read()
    assert (found.all.keys, found.changes, server.readings) == (1, 0, 1)


def test_a_key_that_returns_elements_twice_is_read_again_and_in_the_end_counts_as_changed() -> None:
    server = Server(b"set", length=5000, found=5010)
    found = DigestReader(server, BOUNDARIES).read()
    assert (found.all.keys, found.changes, server.readings) == (1, 1, TRIES)


@pytest.mark.parametrize("error", ["no such key", "WRONGTYPE Operation against a key holding the wrong kind of value"])
def test_a_key_that_went_before_it_was_read_is_no_part_of_the_digest(error: str) -> None:
    server = Server(b"hash", length=5000, found=5000)
    server.error = error
    assert DigestReader(server, BOUNDARIES).read().all.keys == 0


def readings(*totals: tuple[int, int]) -> Callable[[], Digest]:
    """Digests with these sums and numbers of changes, one after the other."""
    left = [Digest(BOUNDARIES, {NEVER: Part(1, total)}, changes=changes) for total, changes in totals]
    return lambda: left.pop(0)


def test_a_difference_counts_when_nothing_changed_or_two_readings_agree() -> None:
    expected = Digest(BOUNDARIES, {NEVER: Part(1, 1)})

    def outcome(*totals: tuple[int, int]) -> tuple[bool, bool]:
        found = compare_until_certain(expected, readings(*totals))
        return found.equal, found.certain

    assert outcome((2, 0)) == (False, True)
    assert outcome((2, 5), (1, 5)) == (True, False)
    assert outcome((2, 5), (2, 5)) == (False, True)
    assert outcome((2, 5), (3, 5), (4, 5)) == (False, False)
