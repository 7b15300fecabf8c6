"""Lists every place that stops or removes a container. A new one fails here until somebody has said why it is safe.

Before you add an entry to `MAY_STOP_NODES`, try to use one that exists. Pulumi replaces a node only after its gate has opened.
"""

import ast
import re
from functools import cache

from topologies.paths import PACKAGE

VERBS = frozenset({"stop", "kill", "restart", "remove", "remove_container", "remove_labelled", "prune", "prune_containers"})
NO_CONTAINER = re.compile(
    r"os|self|agent|client|pruning|columns|links|volume|shell|.*process|.*\]|self\.(load|sandboxes|_store|_faults|_exchanges)"
    r"|deadline|quiet|settled|patience|self\._(next_line|stall|recovery)|spec|node|description|step|OUTGOING_PORTS"
    r"|self\.logged_in|bar|_shown"
)
"""What else has attributes of these names: processes, lists, deadlines, the restart policy and so on."""
MOST_PLACES_FOR_NODES = 12

MAY_STOP_NODES = {
    "provision/resources/container_resource.py:container_resource": "Pulumi: through the gate, or after the node was emptied",
    "provision/lifecycle/unknown_objects.py:_remove": "see `REMOVES_LEFTOVERS`",
    "operations/converge/restart.py:restart_in_place": "one at a time, each after the same checks as at its gate",
    "operations/converge/containers.py:_restart": "one at a time, for a node that locks admin out; it hands over first",
    "operations/converge/encryption.py:_restart_sentinels": "one sentinel at a time, each after the former one answers",
    "operations/converge/silent_nodes.py:_restart_hung": "the node answers nobody, and the cluster has given it up",
    "operations/converge/standby_links.py:_await_all_nodes": "the node runs no server, because it waits for a successor",
    "repair/repair_stages.py:_restart": "the node hangs, and `repair` has shown that step",
    "backup/restore/by_files.py:_stop_nodes": "the user has agreed to replace the data, and the stack is closed",
    "backup/restore/damaged_nodes.py:set_files_aside": "the same, for nodes that cannot load their files",
    "operations/converge/temporary_replicas.py:_remove": "a temporary replica, once it is no primary",
    "operations/converge/temporary_replicas.py:remove_leftover_replicas": "temporary replicas of a stack that is destroyed",
}
REMOVES_LEFTOVERS = {
    "provision/lifecycle/unknown_objects.py:clear_unknown": "running nodes only if the state has lost the stack; it asks first",
    "provision/lifecycle/take_down.py:_remove": "the user takes the stack down, and its data has been saved",
    "provision/lifecycle/update_hosts.py:clean_newcomers": "the user has forgotten that host, so its nodes run elsewhere",
}
NEVER_A_SERVING_NODE = {
    "docker/containers/node_containers.py": "the methods that the places above call",
    "docker/containers/revival.py": "a container that waits for its next start",
    "docker/containers/container.py": "a helper that the same command has created",
    "docker/containers/owned_objects.py": "helpers and throwaway stacks, by the label of their purpose",
    "docker/images/image_build.py": "the container in which an image is built",
    "provision/resources/config_volume.py": "the carrier, which never runs",
    "monitoring/shared_container.py": "the monitoring container",
    "migration/relay.py": "the relays of a migration",
    "backup/reading_server.py": "the temporary server that the same command has created to read a backup",
    "commands/compose.py": "the application's services, for the cut-over that the user has asked for",
}
FAULTS = ("drills/faults/", "commands/run.py")
"""Stopping nodes is the purpose of a drill."""


def stops_a_container(expression):
    """Whether it names such a method, called or not, or Pulumi's resource for a container is created."""
    if isinstance(expression, ast.Call):
        return ast.unparse(expression.func) == "docker.Container"
    if isinstance(expression, ast.Attribute) and expression.attr in VERBS:
        return not NO_CONTAINER.fullmatch(ast.unparse(expression.value))
    return False


@cache
def expressions():
    """Each expression in the package, with its file and its outermost function."""
    found = []
    for path in PACKAGE.rglob("*.py"):
        for statement in ast.parse(path.read_text()).body:
            for definition in statement.body if isinstance(statement, ast.ClassDef) else [statement]:
                place = f"{path.relative_to(PACKAGE)}:{getattr(definition, 'name', '')}"
                found += [(place, node) for node in ast.walk(definition) if isinstance(node, ast.expr)]
    return found


def file_of(place):
    return place.partition(":")[0]


def test_every_place_that_stops_a_container_is_justified():
    places = {place for place, node in expressions() if stops_a_container(node) and not place.startswith(FAULTS)}
    assert {place for place in places if file_of(place) not in NEVER_A_SERVING_NODE} == MAY_STOP_NODES.keys()
    assert NEVER_A_SERVING_NODE.keys() <= set(map(file_of, places))


def test_every_removal_of_what_the_state_lacks_is_justified():
    places = {place for place, node in expressions() if isinstance(node, ast.Name) and node.id == "remove_leftovers"}
    assert places == REMOVES_LEFTOVERS.keys()


def test_few_places_may_stop_a_node():
    assert len(MAY_STOP_NODES) <= MOST_PLACES_FOR_NODES
