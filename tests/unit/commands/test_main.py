"""The command `redis-topologies`: its overview is true, its examples can be typed, its messages name its own commands."""

import os
import shlex
import subprocess
import sys
from pathlib import Path

import pytest

from topologies import PROGRAM, __version__
from topologies.commands._command import exit_code
from topologies.commands.main import COMMANDS, GROUPS, app, load
from topologies.errors import ExitCode
from topologies.paths import PROJECT_FOLDER

ONLY_IN_A_CHECKOUT = {"matrix"}


WITHOUT_A_STACK = ("init", "check", "doctor", "manual", "ls", "pulumi", "run", "demo")
DRILL_WITHOUT_A_STACK = ("list", "workloads", "schema", "against", "show")


@pytest.mark.parametrize("name", [name for name in COMMANDS if name not in WITHOUT_A_STACK])
def test_each_command_that_works_on_a_stack_takes_its_name(name):
    command = load(name)
    for part, leaf in getattr(command, "commands", {name: command}).items():
        if name != "drill" or part not in DRILL_WITHOUT_A_STACK:
            assert any("--stack" in parameter.opts for parameter in leaf.params), part


def test_the_overview_has_every_script() -> None:
    scripts = {path.stem.replace("_", "-") for path in (PROJECT_FOLDER / "scripts").glob("*.py")}
    assert set(COMMANDS) >= scripts - ONLY_IN_A_CHECKOUT


def test_scripts_run_in_a_shell_without_env_sh(tmp_path: Path) -> None:
    scripts = sorted((PROJECT_FOLDER / "scripts").glob("*.py"))
    assert len({path.read_text().partition("\n")[0] for path in scripts}) == 1
    command = [PROJECT_FOLDER / "scripts" / "plan.py", PROJECT_FOLDER / "configs" / "standalone.yaml"]
    env = {"PATH": "/usr/local/bin:/usr/bin:/bin", "HOME": str(tmp_path)}
    assert subprocess.run(command, cwd=tmp_path, env=env, capture_output=True, check=False).returncode == 0


@pytest.mark.parametrize(("name", "example"), [(name, one) for name, listed in COMMANDS.items() for one in listed.examples])
def test_examples_use_options_that_exist(name: str, example: str) -> None:
    command = load(name)
    commands = (command, *getattr(command, "commands", {}).values())
    known = {option for one in commands for param in one.params for option in param.opts}
    assert {word for word in shlex.split(example) if word.startswith("--")} <= known | {"--help", "--"}


@pytest.mark.parametrize(("line", "found"), [("sta", "status"), ("status --st", "--stack"), ("drill r", "run"), ("sta --st", "")])
def test_a_shell_completes_commands_and_options(line: str, found: str) -> None:
    words = f"{PROGRAM} {line}"
    env = {"COMP_WORDS": words, "COMP_CWORD": str(words.count(" ")), "_REDIS_TOPOLOGIES_COMPLETE": "complete_bash"}
    command = [sys.executable, "-c", f"import sys; sys.argv[0] = '{PROGRAM}'; from topologies.commands.main import main; main()"]
    done = subprocess.run(command, env={**os.environ, **env}, capture_output=True, text=True, check=False)
    assert done.stderr == ""
    assert found in done.stdout.split() or not found


def test_the_version_is_that_of_the_package(capsys: pytest.CaptureFixture[str]) -> None:
    assert exit_code(app, ["--version"], PROGRAM) == ExitCode.OK
    assert capsys.readouterr().out == f"{PROGRAM} {__version__}\n"


def test_the_overview_describes_each_command_in_its_group(capsys: pytest.CaptureFixture[str]) -> None:
    assert exit_code(app, ["--help"], PROGRAM) == ExitCode.OK
    sections = capsys.readouterr().out.split("\n\n")[-len(GROUPS) :]
    for section, (title, group) in zip(sections, GROUPS.items(), strict=True):
        described = " ".join(f"{name} {listed.summary}" for name, listed in group.items())
        assert section.split() == f"{title}: {described}".split()
