"""`init` writes a spec that works, and never overwrites one."""

import re
import typing
from pathlib import Path

import pytest

from topologies.commands import init
from topologies.commands._command import exit_code
from topologies.errors import ExitCode
from topologies.spec.load import parse_spec
from topologies.spec.starter import TOPOLOGIES


@pytest.fixture(autouse=True)
def empty_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


@pytest.mark.parametrize("topology", TOPOLOGIES)
def test_the_spec_is_valid_without_warnings_and_so_are_its_suggestions(topology, capsys):
    assert exit_code(init.main, ["shop", "--topology", topology.title()]) == ExitCode.OK
    assert capsys.readouterr().out.endswith("  redis-topologies up shop.yaml\n")
    text = Path("shop.yaml").read_text()
    loaded = parse_spec(text)
    assert (loaded.spec.topology, loaded.findings.problems, loaded.findings.warnings) == (topology, (), ())
    assert set(typing.get_args(type(loaded.spec).model_fields["topology"].annotation)) == set(TOPOLOGIES)
    with_suggestions = parse_spec(re.sub(r"^# (?=[a-z]+:)", "", text, flags=re.MULTILINE))
    assert with_suggestions.findings.problems == ()
    assert with_suggestions.spec.tls.is_on


@pytest.mark.parametrize(("name", "file"), [("shop.yaml", "shop.yaml"), ("shop.yml", "shop.yml"), ("my x/a", "my x/a.yaml")])
def test_a_file_name_or_a_path_works_too(name, file):
    Path("my x").mkdir()
    assert exit_code(init.main, [name]) == ExitCode.OK
    assert parse_spec(Path(file).read_text()).spec.topology == "standalone"


def test_neither_a_file_nor_the_target_of_a_link_is_written(capsys):
    Path("shop.yaml").write_text("mine")
    Path("link.yaml").symlink_to("elsewhere")
    assert exit_code(init.main, ["shop"]) == exit_code(init.main, ["link"]) == ExitCode.USAGE
    assert "shop.yaml exists already" in capsys.readouterr().err
    assert (Path("shop.yaml").read_text(), Path("elsewhere").exists()) == ("mine", False)


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        (["My_Shop"], "run `redis-topologies init my-shop`"),
        ([""], "run `redis-topologies init shop`"),
        (["nowhere/shop"], "cannot be written: No such file or directory"),
        (["shop", "--topology", "ring"], "use one of standalone, replication, sentinel, cluster"),
    ],
)
def test_bad_input_writes_nothing(arguments, message, capsys):
    assert exit_code(init.main, arguments) == ExitCode.USAGE
    assert message in capsys.readouterr().err
    assert list(Path().iterdir()) == []
