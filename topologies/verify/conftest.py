"""Fixtures: the stack's outputs, and each node.

Files for other topologies are not collected. A test with a `node`, `data_node` or `sentinel` runs once for each of them.
The name of a test is public: `verify --json` prints it as the name of the check.
"""

import uuid
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any

import docker
import pytest

from topologies.checks.verify import ACCESS, CONNECTION
from topologies.docker.engine.docker_client import clients_or_errors
from topologies.errors import ToolkitError, Unreachable
from topologies.health.observing.observation import observe_stack
from topologies.servers.application_client import TopologyClient, application_client
from topologies.spec.checks.standby import can_be_site
from topologies.stack.find_project import load_access
from topologies.stack.inventory import Access, Inventory
from topologies.stack.stack import origin_of
from topologies.verify.listening_ports import reads_this_machine
from topologies.verify.subject import Subject

ENGINES = pytest.StashKey[dict[str, docker.DockerClient | Unreachable]]()
KEY_PREFIX = "verify:"
"""Prefix of all keys that the suite writes, before the process id; each test removes its own."""

PARAMETERS = ("node", "data_node", "sentinel")
OF_ALL_NODES = (
    "test_cluster.py",
    "test_sentinel.py",
    "test_replication.py",
    "test_one_primary.py",
    "test_clients.py",
    "test_endpoint.py",
)
"""Checks that involve all nodes. They are left out while a Docker host is down, or each would report that outage again."""


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--stack", default=None, help="the running stack to check")


def pytest_configure(config: pytest.Config) -> None:
    config.addinivalue_line("markers", "only_if(lambda inventory): a check for some stacks only")
    if not config.getoption("--stack"):
        raise pytest.UsageError("these checks need a running stack; name it: pytest topologies/verify --stack cluster")


def access_of(config: pytest.Config) -> Access:
    """The outputs of the stack, read once."""
    if ACCESS not in config.stash:
        try:
            config.stash[ACCESS] = load_access(config.getoption("--stack"))
        except ToolkitError as error:
            raise pytest.UsageError(str(error)) from None
    return config.stash[ACCESS]


def engines_of(config: pytest.Config) -> dict[str, docker.DockerClient | Unreachable]:
    """The Docker engines of the stack, by the names of their hosts, or why they do not answer; asked once.

    A host without nodes may be off.
    """
    if ENGINES not in config.stash:
        inventory = access_of(config).inventory
        found = clients_or_errors(inventory.declared.hosts).items()
        needed = inventory.docker_hosts
        config.stash[ENGINES] = {name: one for name, one in found if name in needed or not isinstance(one, Unreachable)}
    return config.stash[ENGINES]


def pytest_ignore_collect(collection_path: Path, config: pytest.Config) -> bool | None:
    """Leave out what does not apply to the stack."""
    if not collection_path.name.startswith("test_"):
        return None
    inventory = access_of(config).inventory
    applies = {
        "test_cluster.py": inventory.topology == "cluster",
        "test_sentinel.py": bool(inventory.sentinels),
        "test_replication.py": inventory.replicas > 0,
        "test_one_primary.py": inventory.topology != "cluster",
        "test_backups.py": inventory.declared.backup.schedule is not None or inventory.declared.backup.point_in_time,
        "test_endpoint.py": bool(inventory.endpoints),
        "test_encryption.py": inventory.tls,
        "test_loopback.py": reads_this_machine() and inventory.declared.network.publish and not inventory.is_on_hosts,
        "test_hosts.py": inventory.is_on_hosts,
    }
    if collection_path.name in OF_ALL_NODES and any(isinstance(one, Unreachable) for one in engines_of(config).values()):
        return True
    if collection_path.name in OF_ALL_NODES and can_be_site(inventory.declared) and observe_stack(access_of(config)).is_standby:
        return True  # they need a primary; `test_health.py` checks the link to the other site
    return None if applies.get(collection_path.name, True) else True


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    inventory = access_of(config).inventory
    items[:] = [item for item in items if all(mark.args[0](inventory) for mark in item.iter_markers("only_if"))]


def pytest_generate_tests(metafunc: pytest.Metafunc) -> None:
    """Generate one test per node, except for nodes on unreachable hosts, which `test_hosts.py` reports."""
    inventory = access_of(metafunc.config).inventory
    members = {"node": inventory.nodes, "data_node": inventory.data_nodes, "sentinel": inventory.sentinels}
    for name in PARAMETERS:
        if name in metafunc.fixturenames:
            engines = engines_of(metafunc.config)
            entries = [entry for entry in members[name] if not isinstance(engines[entry.docker_host], Unreachable)]
            metafunc.parametrize(name, entries, ids=[entry.name for entry in entries], indirect=True)


@pytest.fixture(scope="session")
def access(pytestconfig: pytest.Config) -> Access:
    return access_of(pytestconfig)


@pytest.fixture(scope="session")
def inventory(access: Access) -> Inventory:
    return access.inventory


@pytest.fixture(scope="session")
def connection(access: Access, pytestconfig: pytest.Config) -> Mapping[str, Any]:
    """The stack output `connection`."""
    return pytestconfig.stash.get(CONNECTION, None) or origin_of(access).connection()


@pytest.fixture(scope="session")
def engines(pytestconfig: pytest.Config) -> dict[str, docker.DockerClient]:
    """The Docker engines that answer, by the names of their hosts."""
    return {name: engine for name, engine in engines_of(pytestconfig).items() if not isinstance(engine, Unreachable)}


@pytest.fixture(scope="session")
def silent_hosts(pytestconfig: pytest.Config) -> dict[str, Unreachable]:
    """The errors of the Docker hosts that do not answer, by name."""
    return {name: engine for name, engine in engines_of(pytestconfig).items() if isinstance(engine, Unreachable)}


@pytest.fixture(scope="session")
def subjects(access: Access, pytestconfig: pytest.Config) -> Iterator[dict[str, Subject]]:
    """Every node by name."""
    engines = engines_of(pytestconfig)
    found = {entry.name: Subject(entry, access, engines[entry.docker_host]) for entry in access.inventory.nodes}
    yield found
    for subject in found.values():
        subject.close()


@pytest.fixture
def node(request: pytest.FixtureRequest, subjects: dict[str, Subject]) -> Subject:
    """Each node, sentinels included."""
    return subjects[request.param.name]


@pytest.fixture
def data_node(request: pytest.FixtureRequest, subjects: dict[str, Subject]) -> Subject:
    """Each node that holds data."""
    return subjects[request.param.name]


@pytest.fixture
def sentinel(request: pytest.FixtureRequest, subjects: dict[str, Subject]) -> Subject:
    """Each sentinel."""
    return subjects[request.param.name]


@pytest.fixture
def client(access: Access, subjects: dict[str, Subject], engines: dict[str, docker.DockerClient]) -> Iterator[TopologyClient]:
    """A client like that of an application, on the published ports. First every server proves that it belongs to the stack."""
    for subject in subjects.values():
        if subject.entry.docker_host in engines:
            subject.ensure_ours()
    opened = application_client(access, decode_responses=True)
    yield opened
    opened.close()


@pytest.fixture
def keys(client: TopologyClient) -> Iterator[list[str]]:
    """Names of 64 keys. They are removed after the test, and so are those that it adds to the list."""
    own = uuid.uuid4().hex
    names = [f"{KEY_PREFIX}{own}:{number}" for number in range(64)]
    yield names
    for name in names:
        client.delete(name)
