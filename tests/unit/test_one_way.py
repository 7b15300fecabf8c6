"""Operations with one designated implementation are not reimplemented in other modules."""

import re

import pytest

from topologies.paths import PACKAGE

RULES = {
    "create containers from a ContainerDescription": (
        r"\.containers\.(run|create)\(|\.create_container(_from_config|\()|docker\.Container\(|\"run\", \"--rm\"",
        {
            "docker/containers/container.py",
            "docker/containers/container_description.py",
            "docker/images/image_build.py",  # container.py needs it for missing images
            "provision/resources/container_resource.py",
            "docker/containers/node_containers.py",  # a temporary replica is a copy of a node's container
            "provision/resources/config_volume.py",  # the carrier never starts
        },
    ),
    "unpack archives with docker/containers/unpack.py": (r"\.extract(all)?\(|unpack_archive\(", set()),
    "use Report from progress.py": (r"(?m)^\w+ = Callable\[\[str\], None\]", {"util/progress.py"}),
    "read replies through a ServerConnection": (
        r"\.read_response\(",
        {
            "servers/server_connection.py",
            "servers/probe_login.py",  # a refused login is its answer
            "monitoring/kept_connection.py",  # it keeps an old connection until a new one works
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
