"""Function libraries belong on every primary of a cluster."""

from dataclasses import replace

from tests.unit.observations import formed, inventory_of, observed
from topologies.health.diagnosing.functions import library_differences

CLUSTER = inventory_of("cluster")


def differences(**libraries: dict[str, str]) -> list[tuple[str, tuple[str, ...], bool]]:
    """Of a cluster whose nodes have `libraries`: name, where it is missing, and whether there are several versions."""
    states = formed(CLUSTER)
    for name, owned in libraries.items():
        node = name.replace("_", "-")
        states[node] = replace(states[node], libraries=owned)
    return [(one.library, one.missing_on, one.is_ambiguous) for one in library_differences(observed(CLUSTER, states), CLUSTER)]


def test_a_library_that_a_new_shard_lacks_is_a_difference() -> None:
    assert differences(node_1_1={"shop": "a"}, node_2_1={"shop": "a"}) == [("shop", ("node-3-1",), False)]


def test_the_same_libraries_everywhere_are_none_and_replicas_do_not_count() -> None:
    everywhere = {f"node_{shard}_1": {"shop": "a"} for shard in (1, 2, 3)}
    assert differences(**everywhere) == []
    assert differences(node_1_2={"shop": "a"}) == []


def test_of_two_versions_nobody_but_the_user_knows_the_right_one() -> None:
    assert differences(node_1_1={"shop": "a"}, node_2_1={"shop": "b"}) == [("shop", ("node-3-1",), True)]
