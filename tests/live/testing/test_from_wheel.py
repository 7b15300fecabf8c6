"""Sandboxes and drills as people use them, from the wheel in a new virtual environment. Their files are in `user_project/`."""

import json
import os
import re
import shutil
import sys
from dataclasses import replace
from pathlib import Path

import pytest

from tests.live.endpoint.plain_clients import Writers
from tests.live.harness import ROOT, counts_of
from tests.live.programs import Program
from tests.live.sandboxes import running_stack
from topologies.stack.program_project import OUTPUTS_VARIABLE

USE_EVERY_SHARD = """
for (const key of ["a", "b", "c"]) {
  await ioredis.set(key, key);
  console.log(await nodeRedis.get(key));
}
process.exit(0);
"""


def example(page, language):
    return re.search(rf"```{language}\n(.*?)```", (ROOT / "docs" / page).read_text(), re.DOTALL)[1]


@pytest.fixture(scope="module")
def user(tmp_path_factory):
    folder = shutil.copytree(Path(__file__).with_name("user_project"), tmp_path_factory.mktemp("user") / "project")
    env = {name: value for name, value in os.environ.items() if not name.startswith(("PULUMI", "PYTHON", "PYTEST"))}
    shell = Program(folder, "", env | {"PATH": f"{folder}/.venv/bin:{env['PATH']}"})
    pip = (sys.executable, "-m", "pip", "--quiet")
    shell.run(*pip, "wheel", "--no-deps", str(ROOT))
    shell.run(sys.executable, "-m", "venv", "--without-pip", ".venv")
    shell.run(*pip, "--python", ".venv", "install", "--no-compile", str(next(folder.glob("*.whl"))), "freezegun", "time-machine")
    return shell


def test_a_session_fixture_gets_a_sandbox_and_only_a_spec_file_limits_rights(user):
    report = user.attempt("pytest", "session_app.py", "--junitxml=report.xml").stdout
    counts = counts_of(user.folder / "report.xml")
    assert (counts.passed, counts.failed) == (4, ("test_administration_with_a_spec_file",)), report
    for words in ("NoPermissionError", "production's rights", "Logs of sandbox-"):
        assert words in report


def test_a_fake_clock_reaches_neither_certificates_nor_deadlines(user):
    assert "3 passed" in user.run("pytest", "--tb=short", "fake_time.py")


@pytest.mark.parametrize("tls", [pytest.param("off", marks=pytest.mark.full), "required"])
def test_the_cluster_clients_of_node_work_as_the_guide_shows(user, tls):
    for name in ("package.json", "package-lock.json"):
        shutil.copy(ROOT / "examples" / "node" / name, user.folder)
    user.run("npm", "ci", "--ignore-scripts", "--no-audit", "--no-fund")
    (user.folder / "cluster.mjs").write_text(example("guide/testing.md", "js") + USE_EVERY_SHARD)
    printed = user.run("redis-topologies", "run", "cluster", "--set=replicas=0", f"--set=tls={tls}", "--", "node", "cluster.mjs")
    assert printed.split() == ["a", "b", "c"]


def test_run_waits_for_a_worker_that_starts_slowly(user):
    done = user.attempt("redis-topologies", "run", "standalone", "--fault", "crash-primary", "--", "python", "slow_worker.py")
    assert done.returncode == 0, done.stderr


@pytest.fixture(scope="module")
def stack(tmp_path_factory):
    with running_stack("wheel", {"topology": "standalone"}, tmp_path_factory.mktemp("stack")) as made:
        yield made


@pytest.fixture
def operator(user, stack):
    return replace(user, env={**user.env, OUTPUTS_VARIABLE: stack.env[OUTPUTS_VARIABLE]})


@pytest.mark.parametrize(
    ("line", "verdict", "words"),
    [
        ("python slow_worker.py", "true", "ran through the fault"),
        pytest.param("trap 'exit 0' TERM; sleep 600 & wait", "unknown", "not seen to use Redis", marks=pytest.mark.full),
    ],
    ids=["connects late", "never connects"],
)
def test_a_drill_waits_for_the_command_and_not_for_other_applications(operator, stack, line, verdict, words):
    options = ("--with", line, "--with-timeout=5", "--json")
    with Writers(stack, count=2):
        done = operator.attempt("redis-topologies", "drill", "run", "crash-restart", *options)
    assert done.stdout, done.stderr
    (command,) = json.loads(done.stdout)["commands"]
    assert (command["verdict"], words in command["sentence"]) == (verdict, True), done.stdout


def test_the_script_of_the_reference_runs_a_drill(operator, stack):
    script = example("python.md", "python")
    assert len(script.splitlines()) <= 10
    done = operator.attempt("python", "-c", script.replace("shop", stack.name).replace("crash-primary", "crash-restart"))
    assert done.stdout, done.stderr
    journal = json.loads((operator.folder / "reports" / f"{stack.name}-crash-restart" / "journal.json").read_text())
    assert done.stdout.startswith(f"{journal['result']}: {journal['summary']}\nwrites were refused for "), done.stderr
