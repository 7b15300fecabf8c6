"""How the memory of a node's container is shared out."""

from typing import Any

import pytest

from topologies.plan.memory import OVERHEAD, SERVER, client_buffers, container_limit, too_much_for
from topologies.plan.redis_conf_parameters import data_node_parameters
from topologies.spec.fields.stack import Spec
from topologies.util.byte_sizes import MIB

GIB = 1024 * MIB


def spec(topology: str = "standalone", **memory: Any) -> Spec:
    return Spec.model_validate({"topology": topology, "memory": memory})


@pytest.mark.parametrize("maxmemory", ["16mb", "64mb", "256mb", "1gb", "64gb"])
@pytest.mark.parametrize("headroom", [0.1, 0.6])
def test_a_full_server_whose_clients_do_not_read_fits_into_its_container(maxmemory: str, headroom: float) -> None:
    made = spec(maxmemory=maxmemory, copy_on_write_headroom=headroom)
    assert 0 < client_buffers(made) <= made.memory.maxmemory / 2
    assert made.memory.maxmemory + client_buffers(made) + SERVER < container_limit(made)


@pytest.mark.parametrize(("maxmemory", "longest"), [("64mb", str(64 * MIB)), ("4gb", None)])
def test_no_string_may_be_longer_than_maxmemory(maxmemory: str, longest: str | None) -> None:
    """SETBIT with a wrong offset makes a string of 512 MB at once, and the kernel killed a server of 64 MB."""
    assert data_node_parameters(spec(maxmemory=maxmemory)).get("proto-max-bulk-len") == longest


def test_the_default_leaves_room_for_a_snapshot_at_the_same_time() -> None:
    made = spec()
    needed = made.memory.maxmemory * (1 + made.memory.copy_on_write_headroom) + client_buffers(made) + SERVER
    assert needed < container_limit(made) + OVERHEAD / 4


def test_servers_get_limits_for_all_clients_and_for_each() -> None:
    parameters = data_node_parameters(spec(maxmemory="64mb"))
    assert parameters["maxmemory-clients"] == str(32 * MIB)
    assert parameters["client-output-buffer-limit"] == (
        f"normal {32 * MIB} {8 * MIB} 60 slave {256 * MIB} {64 * MIB} 60 pubsub {32 * MIB} {8 * MIB} 60"
    )


def test_buffers_that_the_spec_raises_make_the_container_larger() -> None:
    default, raised = spec(), spec(pubsub_buffer="400mb")
    assert "pubsub 419430400 " in data_node_parameters(raised)["client-output-buffer-limit"]
    assert client_buffers(raised) == 400 * MIB, "all clients together may hold what one subscriber may"
    assert container_limit(raised) - container_limit(default) == 400 * MIB - client_buffers(default)
    assert container_limit(spec(client_buffers="10mb")) == container_limit(default)


def test_more_memory_than_the_machine_has_is_a_warning() -> None:
    made = spec("cluster", maxmemory="1gb")
    assert too_much_for(64 * GIB, made) == too_much_for(None, made) == ()
    assert [str(warning) for warning in too_much_for(8 * GIB, made)] == [
        "memory.maxmemory is 1gb, which makes 2.0 GiB per node and 12.0 GiB in all, but the machine has 8.0 GiB; "
        "use less memory, or fewer nodes"
    ]
