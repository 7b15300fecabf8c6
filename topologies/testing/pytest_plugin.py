"""The fixture and marker `redis_sandbox`, and the fixtures `redis_sandbox_factory` and `redis_nodes`.

pytest imports this module at every start, so it imports nothing but pytest until a test uses a fixture.
`lazy import` would not do that, because pytest reads every name of a plugin.
"""

from collections.abc import Generator, Iterator
from contextlib import ExitStack, contextmanager
from functools import partial
from itertools import product
from typing import TYPE_CHECKING, Any

import pytest

if TYPE_CHECKING:
    from testinfra.host import Host

    from topologies.testing.factory import SandboxFactory
    from topologies.testing.pool import SandboxPool
    from topologies.testing.running import Sandbox

NODES = "redis_nodes"
STACK = "--redis-stack"
NAME = "redis_sandbox"
AXES = ("topology", "engine", "tls")
"""Arguments of the marker that may be lists. The test then runs once for each combination."""
SKIP = "redis_skip_without_docker"
KEEP = "redis_sandboxes_kept"
LOG_LINES = 40
FACTORY = pytest.StashKey["SandboxFactory"]()
PRODUCTION_RIGHTS = (
    "This sandbox comes from a spec file, so the application has production's rights: FLUSHALL, CONFIG and other administrative "
    'commands get NOPERM. Send those through client("admin"), or use a sandbox without a spec file.'
)


def pytest_addoption(parser: pytest.Parser) -> None:
    text = "skip tests that need redis_sandbox when Docker is not available, instead of failing them"
    parser.getgroup("redis-topologies").addoption("--redis-skip-without-docker", action="store_true", dest=SKIP, help=text)
    parser.getgroup("redis-topologies").addoption(STACK, metavar="NAME", help=f"the deployed stack for the fixture {NODES}")
    parser.addini(SKIP, text, type="bool", default=False)
    parser.addini(KEEP, "how many different sandboxes each pytest process keeps running for later tests", default="4")


def pytest_configure(config: pytest.Config) -> None:
    config.addinivalue_line(
        "markers",
        f"{NAME}(file=None, **fields): the spec of the fixture {NAME}; a list as {', '.join(AXES)} runs the test for each value",
    )


def pytest_generate_tests(metafunc: pytest.Metafunc) -> None:
    if NODES in metafunc.fixturenames and NAME not in metafunc.fixturenames and not metafunc.config.getoption(STACK):
        metafunc.fixturenames.append(NAME)
    if NAME not in metafunc.fixturenames:
        return
    fields = _fields(metafunc.definition)
    axes = {name: fields[name] for name in AXES if isinstance(fields.get(name), list | tuple)}
    if axes:
        cases = [dict(zip(axes, values, strict=True)) for values in product(*axes.values())]
        metafunc.parametrize(NAME, cases, indirect=True, ids=lambda case: "-".join(map(str, case.values())))


def _fields(node: pytest.Item) -> dict[str, Any]:
    """The arguments of all markers; those of a test win over those of its class and module."""
    fields: dict[str, Any] = {}
    for marker in reversed(list(node.iter_markers(NAME))):
        if len(marker.args) > 1:
            pytest.fail(f"the marker {NAME} takes one spec file; for several topologies write topology=[…]", pytrace=False)
        fields |= {**({"spec": marker.args[0]} if marker.args else {}), **marker.kwargs}
    return fields


@pytest.fixture(scope="session")
def _redis_sandbox_pool(pytestconfig: pytest.Config) -> Iterator["SandboxPool"]:
    """The session's pool. Each xdist worker has its own session, so workers never share a sandbox."""
    from topologies.testing.pool import SandboxPool  # noqa: PLC0415

    with SandboxPool(int(pytestconfig.getini(KEEP)), pytestconfig.rootpath) as pool:
        yield pool


@pytest.fixture
def redis_sandbox(request: pytest.FixtureRequest, _redis_sandbox_pool: "SandboxPool") -> "Sandbox":
    """An empty, healthy `topologies.testing.Sandbox`. The marker `redis_sandbox` chooses its spec; the default is standalone."""
    case = getattr(request, "param", {})
    with _fail_or_skip(request.config):
        return _redis_sandbox_pool.take(_fields(request.node) | (case if isinstance(case, dict) else {"spec": case}))


@pytest.fixture(scope="session")
def redis_sandbox_factory(pytestconfig: pytest.Config) -> Iterator["SandboxFactory"]:
    """Call it with the arguments of `topologies.testing.sandbox` for a sandbox that lasts until the session ends."""
    from topologies.testing.factory import SandboxFactory  # noqa: PLC0415

    with ExitStack() as held:
        pytestconfig.stash[FACTORY] = SandboxFactory(held, pytestconfig.rootpath, partial(_fail_or_skip, pytestconfig))
        yield pytestconfig.stash[FACTORY]


@pytest.fixture
def redis_nodes(request: pytest.FixtureRequest) -> Iterator[dict[str, "Host"]]:
    """A testinfra host for each node, by its name: of the stack that --redis-stack names, or else of `redis_sandbox`."""
    from topologies.testing.node_hosts import deployed_inventory, node_hosts  # noqa: PLC0415

    if stack := request.config.getoption(STACK):
        with _fail_or_skip(request.config):
            inventory = deployed_inventory(stack)
    else:
        inventory = request.getfixturevalue(NAME).access.inventory
    with node_hosts(inventory) as hosts:
        yield hosts


@contextmanager
def _fail_or_skip(config: pytest.Config) -> Iterator[None]:
    """Report a sandbox that cannot start in one sentence, without a traceback."""
    from topologies.errors import ToolkitError  # noqa: PLC0415
    from topologies.testing.start import DockerUnavailable  # noqa: PLC0415

    try:
        yield
    except DockerUnavailable as error:
        if config.getoption(SKIP) or config.getini(SKIP):
            raise pytest.skip.Exception(str(error), _use_item_location=True) from None
        raise pytest.fail.Exception(f"{error!s}. To skip such tests, add --redis-skip-without-docker", pytrace=False) from None
    except ToolkitError as error:
        raise pytest.fail.Exception(str(error), pytrace=False) from None


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(item: pytest.Item) -> Generator[None, pytest.TestReport, pytest.TestReport]:
    report = yield
    for stack in _sandboxes_of(item) if report.failed else ():
        report.sections.append((f"Logs of {stack.name}", stack.logs(LOG_LINES)))
        if stack.has_production_rights:
            report.sections.append((f"Rights in {stack.name}", PRODUCTION_RIGHTS))
    return report


def _sandboxes_of(item: pytest.Item) -> list["Sandbox"]:
    uses_factory = "redis_sandbox_factory" in getattr(item, "fixturenames", ()) and FACTORY in item.config.stash
    found = item.config.stash[FACTORY].sandboxes if uses_factory else []
    own: Any = (getattr(item, "funcargs", None) or {}).get(NAME)
    is_sandbox = hasattr(own, "has_production_rights")  # a project may have its own fixture of this name
    return [*found, own] if is_sandbox and own not in found else found
