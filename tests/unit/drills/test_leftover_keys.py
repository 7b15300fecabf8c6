"""Keys of drills that ended early are found by their names."""

from typing import Any, cast

from topologies.drills.defaults import KEY_PREFIX
from topologies.drills.leftover_keys import leftover_keys
from topologies.servers.node_connections import Link


def test_all_steps_of_a_scan_count_also_after_one_without_keys() -> None:
    steps = {"0": ["17", []], "17": ["3", ["one", "two"]], "3": ["0", ["three"]]}

    class Server:
        def ask(self, *command: Any) -> Any:
            assert command[0] == "SCAN" and command[3] == f"{KEY_PREFIX}:*"
            return steps[command[1]]

    assert list(leftover_keys(cast(Link, Server()))) == [["one", "two"], ["three"]]
