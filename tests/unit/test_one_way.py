"""Operations with one designated implementation are not reimplemented in other modules."""

import ast
import re

import pytest

from topologies.commands.main import COMMANDS
from topologies.paths import PACKAGE

RULES = {
    "create containers from a ContainerDescription": (
        r"\.containers\.(run|create)\(|\.create_container(_from_config|\()|docker\.Container\(|\"run\", \"--rm\"",
        {
            "docker/containers/container.py",
            "docker/containers/container_description.py",
            "docker/images/image_build.py",  # container.py needs it for missing images
            "docker/engine/api_process.py",  # it gets the description as JSON
            "provision/resources/container_resource.py",
            "docker/containers/node_containers.py",  # a temporary replica is a copy of a node's container
            "provision/resources/config_volume.py",  # the carrier never starts
            "commands/compose.py",  # Compose must start the trial of a forwarder, because its settings are on trial
        },
    ),
    "unpack archives with docker/containers/unpack.py": (r"\.extract(all)?\(|unpack_archive\(", set()),
    "read sockets with util/tcp_sockets.py": (r'"0A"', {"util/tcp_sockets.py"}),
    "use Report from progress.py": (r"(?m)^\w+ = Callable\[\[str\], None\]", {"util/progress.py"}),
    "read replies through a ServerConnection": (
        r"\.read_response\(",
        {
            "servers/server_connection.py",
            "servers/probe_login.py",  # a refused login is its answer
            "monitoring/lasting_connection.py",  # it keeps an old connection until a new one works
            "drills/load/slow_consumer.py",  # these two play applications
            "drills/load/connections.py",
        },
    ),
}


@pytest.mark.parametrize("rule", RULES)
def test_no_other_module_does_it_by_itself(rule):
    pattern, allowed = RULES[rule]
    found = {path.relative_to(PACKAGE).as_posix() for path in PACKAGE.rglob("*.py") if re.search(pattern, path.read_text())}
    assert found == allowed, rule


SPELLED_COMMAND = re.compile(rf"(redis-topologies|\{{PROGRAM\}}) ({'|'.join(COMMANDS)})\b")
SPELL_COMMANDS = {
    "remedies.py",
    "monitoring/alerts.py",  # templates, which Prometheus fills in
    "monitoring/notifications.py",  # the fields of a test alert and of a silence
    "drills/faults/host_drain.py",  # it names the command that has failed
    "spec/starter.py",  # comments in a new spec file
}


def strings_of(tree):
    """The source of all strings and f-strings, without docstrings."""
    for node in ast.iter_child_nodes(tree):
        if isinstance(node, ast.JoinedStr | ast.Constant) and not isinstance(tree, ast.Expr):
            yield ast.unparse(node)
        else:
            yield from strings_of(node)


def test_messages_take_their_commands_from_a_remedy():
    found = set()
    for path in PACKAGE.rglob("*.py"):
        source = path.read_text()
        if SPELLED_COMMAND.search(source) and any(map(SPELLED_COMMAND.search, strings_of(ast.parse(source)))):
            found.add(path.relative_to(PACKAGE).as_posix())
    assert found == SPELL_COMMANDS
