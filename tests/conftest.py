"""Options, markers and hooks shared by all tests."""

import errno
import functools
import inspect
import os
import signal
import socket
import subprocess
import sys
from collections.abc import Generator
from contextlib import ExitStack
from pathlib import Path
from typing import Any

import pytest

from tests import parts
from tests.advice_reader import PROGRAM, commands_in
from tests.order import for_two_workers
from tests.turns import MONITORING, take_monitoring, take_turn
from topologies.docker.images.image_build import find_micromamba
from topologies.errors import ToolkitError
from topologies.paths import PACKAGE
from topologies.spec.engine_candidates import BUILD_IMAGES, DEFAULT_ENGINES

pytest_plugins = ["topologies.testing.pytest_plugin"]

TESTS = Path(__file__).resolve().parent
LIVE = (TESTS / "smoke", TESTS / "live", TESTS / "drills")
STACK_NOTES = "t-*.note.json"
"""Each throw-away stack has such a file in .stacks/ while its test runs; see tests/live/sweep.py."""
TLS_MODE = "TEST_TLS"
"""Environment variable with the TLS mode of throwaway stacks whose test does not set one."""
FIGURE = "figure"
"""Key of a measured figure among a test's properties; shown at the end of a run, also of one with several workers."""


def pytest_addoption(parser: pytest.Parser) -> None:
    group = parser.getgroup("redis topologies")
    group.addoption("--full", action="store_true", help="also run what belongs to make test-full")
    group.addoption("--kills", type=int, default=4, help="how often tests kill at random instants (live, full)")
    group.addoption(
        "--tls", action="store_true", help="let throw-away stacks use `tls: required` where a test does not say otherwise"
    )
    group.addoption("--keep-failed", action="store_true", help="leave the stacks of failed live tests standing")
    group.addoption(
        "--reverse", action="store_true", help="run the tests in reverse order, to show that none needs an earlier one"
    )
    group.addoption("--part", metavar="K/N", default="1/1", help="run the K-th of N parts of about equal length")


def pytest_configure(config: pytest.Config) -> None:
    parts.parse_part(config.getoption("--part"))  # a worker could not report the error
    if find_micromamba():  # then every tested engine can be built, and no test depends on a registry
        os.environ.setdefault(BUILD_IMAGES, "1")
    if config.getoption("--tls"):
        os.environ[TLS_MODE] = "required"
    # A background shell job ignores SIGINT, and so would the child processes that tests interrupt.
    signal.signal(signal.SIGINT, signal.default_int_handler)


def is_worker(config: pytest.Config) -> bool:
    return hasattr(config, "workerinput")


def is_live(item: pytest.Item) -> bool:
    return any(folder in item.path.parents for folder in LIVE)


def applies(item: pytest.Item) -> bool:
    """Whether the parameters of a test fulfil its `only_with` conditions."""
    conditions = [mark.args[0] for mark in item.iter_markers("only_with")]
    return all(holds(*(item.callspec.params[name] for name in inspect.signature(holds).parameters)) for holds in conditions)


@pytest.hookimpl(wrapper=True)
def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> Generator[None]:
    """Mark live tests, and leave out what does not apply or belongs to the full run, unless that was asked for."""
    for item in items:
        if is_live(item):
            item.add_marker(pytest.mark.live)
        if TESTS / "drills" in item.path.parents:  # every drill judges times
            item.add_marker(pytest.mark.timed)
        if MONITORING in item.path.parents:
            item.add_marker(pytest.mark.monitored)
    yield  # -m and -k choose first, so that the parts are equal shares of their choice
    is_full = config.getoption("--full")
    wanted = [item for item in items if applies(item) and (is_full or item.get_closest_marker("full") is None)]
    kept = set(parts.part_of(wanted, config.getoption("--part")))
    config.hook.pytest_deselected(items=[item for item in items if item not in kept])
    items[:] = [item for item in items if item in kept]
    if is_worker(config):
        items[:] = for_two_workers(items)
    if config.getoption("--reverse"):
        items.reverse()


@pytest.fixture(scope="session")
def dead_socket(tmp_path_factory: pytest.TempPathFactory) -> Path:
    path = tmp_path_factory.mktemp("engine") / "docker.sock"
    path.touch()
    return path


@pytest.fixture(autouse=True)
def no_engine_outside_live_tests(request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch, dead_socket: Path) -> None:
    """Point DOCKER_HOST at a dead socket, so that only live tests can reach Docker."""
    if not is_live(request.node):
        monkeypatch.setenv("DOCKER_HOST", f"unix://{dead_socket}")


@pytest.fixture(autouse=True)
def no_network_outside_live_tests(request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch) -> None:
    """Block connections to other machines: an address in test data, such as 10.0.0.5, may be a real server."""
    connect = socket.socket.connect

    def connect_locally(connection: socket.socket, address: Any) -> None:
        if isinstance(address, tuple) and not address[0].startswith(("127.", "::1", "localhost")):
            raise ConnectionRefusedError(errno.ECONNREFUSED, f"only live tests connect to {address[0]}")
        connect(connection, address)

    if not is_live(request.node):
        monkeypatch.setattr(socket.socket, "connect", connect_locally)
        for name in (BUILD_IMAGES, DEFAULT_ENGINES):
            monkeypatch.delenv(name, raising=False)


@pytest.fixture(autouse=True)
def errors_keep_their_advice(monkeypatch: pytest.MonkeyPatch) -> Generator[None]:
    """Fail a test in which the product makes an error whose text has a command that `--json` would not list."""
    create, dropped = ToolkitError.__init__, []

    @functools.wraps(create)  # the test of the public surface reads its signature
    def create_and_compare(error: ToolkitError, *parts: Any) -> None:
        create(error, *parts)
        listed = {step.command() for step in error.advice}
        if Path(inspect.currentframe().f_back.f_code.co_filename).is_relative_to(PACKAGE):
            dropped.extend(line for line in commands_in(str(error)) if line.startswith(PROGRAM) and line not in listed)

    monkeypatch.setattr(ToolkitError, "__init__", create_and_compare)
    yield
    assert not dropped, "an f-string has dropped this advice; pass the message to the error as a part of its own"


@pytest.hookimpl(wrapper=True)
def pytest_runtest_protocol(item: pytest.Item) -> Generator[None, object, object]:
    """Let a `timed` or `monitored` test wait for its turn, which includes the setup and teardown of its stack."""
    if not is_live(item):
        return (yield)
    with ExitStack() as turns:
        if item.get_closest_marker("monitored"):
            turns.callback(os.close, take_monitoring())
        turns.callback(os.close, take_turn(alone=item.get_closest_marker("timed") is not None))
        return (yield)


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(item: pytest.Item) -> Generator[None, pytest.TestReport, pytest.TestReport]:
    """A live test that could not run has proven nothing, so it fails; only tests marked `may_skip` may be left out."""
    report = yield
    if report.skipped and is_live(item) and item.get_closest_marker("may_skip") is None:
        reason = report.longrepr[2] if isinstance(report.longrepr, tuple) else report.longrepr
        report.outcome = "failed"
        report.longrepr = f"could not run: {reason}"
    return report


def pytest_sessionfinish(session: pytest.Session) -> None:
    """Remove the stacks of tests that were killed before they could do it themselves."""
    if not is_worker(session.config) and any((TESTS.parent / ".stacks").glob(STACK_NOTES)):
        subprocess.run([sys.executable, "-m", "tests.live.sweep"], cwd=TESTS.parent, check=False, start_new_session=True)


def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter) -> None:
    """Show the figures that tests measured, in the order in which the tests ended."""
    figures = [
        str(value)
        for reports in terminalreporter.stats.values()
        for report in reports
        if isinstance(report, pytest.TestReport) and report.when == "call"
        for name, value in report.user_properties
        if name == FIGURE
    ]
    if figures:
        terminalreporter.section("figures")
        for figure in figures:
            terminalreporter.write_line(figure)
