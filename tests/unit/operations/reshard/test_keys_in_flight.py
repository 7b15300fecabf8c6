"""The copies that a mover keeps until the replicas of a target have the keys."""

from types import SimpleNamespace

import pytest

from topologies.errors import Unreachable
from topologies.operations.reshard.keys_in_flight import COPIED_BYTES, HEADER, KeyCopy, await_replicated, copies_in, read_command
from topologies.servers.slot_keys import KeyBatch


def answering(name, *roles):
    """A node that answers ROLE with each of these in turn, and then not at all."""
    left = list(roles)

    def ask(*_):
        if not left:
            raise Unreachable(f"{name} is gone")
        return left.pop(0)

    return SimpleNamespace(node=SimpleNamespace(name=name), ask=ask)


def replica_at(offset, state=b"connected"):
    return [b"slave", b"10.0.0.1", 6379, state, offset]


def test_a_burst_is_copied_without_its_large_and_its_vanished_keys():
    burst = [KeyBatch(1, 3, 100, (b"a", b"gone")), KeyBatch(2, 3, COPIED_BYTES, (b"large",)), KeyBatch(4, 3, 50, (b"b",))]
    assert read_command(burst)[3:] == (b"a", b"gone", b"b")
    reply = HEADER.pack(-1, 2) + b"aa" + HEADER.pack(0, 0) + HEADER.pack(1_800_000_000_123, 1) + b"b"
    assert list(copies_in(burst, reply)) == [
        KeyCopy(1, 3, b"a", 0, b"aa"),
        KeyCopy(2, 3, b"large"),
        KeyCopy(4, 3, b"b", 1_800_000_000_123, b"b"),
    ]


def test_a_replica_that_is_behind_is_waited_for():
    assert await_replicated(answering("target", [b"master", 10]), [answering("replica", replica_at(9), replica_at(10))]) == []


def test_a_replica_without_a_link_is_given_up_only_while_the_target_lives():
    alive = answering("target", [b"master", 10], [b"master", 10])
    assert await_replicated(alive, [answering("replica", replica_at(-1, b"connect"))]) == ["replica"]
    with pytest.raises(Unreachable, match="target is gone"):
        await_replicated(answering("target", [b"master", 10]), [answering("replica", replica_at(-1, b"connect"))])
