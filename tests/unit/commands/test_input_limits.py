"""Input beyond a limit is refused with that limit, before a stack, Docker or Compose is needed."""

import io
import sys
from pathlib import Path

import pytest

from topologies.commands._command import exit_code
from topologies.commands.benchmark import _read as read_benchmark
from topologies.commands.digest import earlier
from topologies.commands.main import COMMANDS, app, load
from topologies.compose.file_limits import require_within_limits
from topologies.compose.former_server import server_of_conf
from topologies.compose.project import resolve
from topologies.drills.drill_file import read_drill_file
from topologies.drills.report import journal
from topologies.errors import ExitCode, InvalidInput
from topologies.stack.program_state import read_outputs
from topologies.util.user_files import read_pem

ENDLESS = Path("/dev/zero")
MULTIPLYING = "a0: &a0 [x]\n" + "".join(f"a{n + 1}: &a{n + 1} [{', '.join([f'*a{n}'] * 9)}]\n" for n in range(20))
NAMES_SOMETHING = {"--seed", "--shard", "--shards", "--grace"}
"""Options that a stack or a spec limits, or that cost nothing however large they are."""


@pytest.fixture(autouse=True)
def in_an_empty_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


@pytest.mark.parametrize(
    ("line", "limit"),
    [
        ("check /dev/zero", "1.0 MiB"),
        ("plan /dev/zero", "1.0 MiB"),
        ("init shop --from /dev/zero", "1.0 MiB"),
        ("status --outputs /dev/zero", "16.0 MiB"),
    ],
)
def test_a_command_refuses_a_device_without_an_end(line, limit, capfd):
    assert exit_code(app, line.split()) == ExitCode.INVALID
    assert f"/dev/zero is larger than the limit of {limit}" in capfd.readouterr().err


@pytest.mark.parametrize("reader", [read_drill_file, read_benchmark, earlier, read_pem, require_within_limits])
def test_a_reader_refuses_a_device_without_an_end(reader):
    with pytest.raises(InvalidInput, match="is larger than the limit of"):
        reader(ENDLESS)


def test_a_pipe_without_an_end_is_refused(monkeypatch, capfd):
    with ENDLESS.open("rb") as endless:
        monkeypatch.setattr(sys, "stdin", io.TextIOWrapper(endless))
        assert exit_code(app, ["plan", "-"]) == ExitCode.INVALID
    assert "standard input is larger than the limit of 1.0 MiB" in capfd.readouterr().err


@pytest.mark.parametrize("reader", [read_outputs, earlier, read_benchmark, lambda file: journal.load(file.parent)])
def test_deep_json_is_refused(reader):
    (file := Path("journal.json")).write_text("[" * 2_000_000)
    with pytest.raises(InvalidInput, match=r"journal\.json is (nested too deeply|not the result of a benchmark)"):
        reader(file)


def test_a_journal_has_a_limit():
    Path("journal.json").symlink_to(ENDLESS)
    with pytest.raises(InvalidInput, match=r"limit of 64\.0 MiB"):
        journal.load(Path())


@pytest.mark.parametrize("padding", ["", "# comment\n" * 50_000])
def test_a_conf_that_includes_itself_is_refused(padding):
    Path("redis.conf").write_text(padding + "include redis.conf\n" * 10)
    with pytest.raises(InvalidInput, match=r"limit of 100 files or 1\.0 MiB; does a file include itself"):
        server_of_conf(Path("redis.conf"))


def test_a_conf_may_include_a_file_twice():
    Path("redis.conf").write_text("include common.conf\nhz 20\ninclude common.conf\n")
    Path("common.conf").write_text("hz 30\n")
    assert server_of_conf(Path("redis.conf")).value("hz") == "30"


@pytest.mark.parametrize(
    ("text", "limit"),
    [("x: " + "[" * 9000 + "]" * 9000, "100 levels"), (MULTIPLYING, "200,000 values"), ("#" * 2**21, "1.0 MiB")],
    ids=["deep", "aliases", "large"],
)
def test_a_compose_file_is_refused_before_compose_reads_it(text, limit):
    (file := Path("compose.yaml")).write_text(text)
    with pytest.raises(InvalidInput, match=f"the limit of {limit}"):
        resolve([file])


def test_a_large_compose_project_is_within_the_limits():
    variables = "".join(f"    VARIABLE_{number}: value\n" for number in range(200))
    services = "".join(f"  service-{number}: {{<<: *common, ports: !reset []}}\n" for number in range(200))
    (file := Path("compose.yaml")).write_text(f"x-common: &common\n  environment:\n{variables}services:\n{services}")
    assert require_within_limits(file) is None


@pytest.mark.parametrize(
    "line",
    [
        "drill run crash-primary --with-warm-up inf",
        "drill run crash-primary --with-timeout nan",
        "drill run crash-primary --rate 0.001",
        "benchmark --rate 1e-300",
        "run cluster --fault crash --after 1e300 -- true",
    ],
)
def test_a_number_out_of_range_is_refused(line, capfd):
    assert exit_code(app, line.split()) == ExitCode.USAGE
    assert "Invalid value for '--" in capfd.readouterr().err


def numeric_options(words, command):
    for option in command.params:
        if option.type_descriptor.annotation in (int, float):
            yield words, option
    for name, subcommand in getattr(command, "commands", {}).items():
        yield from numeric_options(f"{words} {name}", subcommand)


def test_every_number_has_a_range():
    options = [found for name in COMMANDS for found in numeric_options(name, load(name))]
    assert len(options) > 20
    endless = [(words, option.opts[0]) for words, option in options if option.min is None or option.max is None]
    assert [(words, name) for words, name in endless if name not in NAMES_SOMETHING] == []
