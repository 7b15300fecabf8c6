"""The GitHub Action hands its inputs to `redis-topologies run` or `verify` as they are."""

import os
import subprocess

import pytest
import yaml

from topologies.drills.script.fault_methods import FAULT_NAMES
from topologies.paths import PROJECT_FOLDER

ACTION = yaml.safe_load((PROJECT_FOLDER / "action.yml").read_text())
SCRIPT = "echo \"$(date)\" 'it'\nnpm test"
SHELL = ["--", "bash", "--noprofile", "--norc", "-eo", "pipefail", "-c", SCRIPT]


@pytest.mark.parametrize(
    ("inputs", "arguments"),
    [
        ({}, ["run", "standalone", *SHELL]),
        (
            {"run": "", "spec": "shop.yaml", "drills": "crash-primary\nswitchover"},
            ["verify", "shop.yaml", "--drill=crash-primary", "--drill=switchover", "--report=reports"],
        ),
        (
            {"spec": "my shop.yaml", "fault": "switchover", "after": "3", "set": "tls=required\n\nusers.a=~* +@all\n"},
            ["run", "my shop.yaml", "--fault=switchover", "--after=3", "--set=tls=required", "--set=users.a=~* +@all", *SHELL],
        ),
    ],
)
def test_inputs_become_arguments_and_the_exit_code_is_passed_on(tmp_path, inputs, arguments):
    program = tmp_path / "redis-topologies" / "bin" / "redis-topologies"
    program.parent.mkdir(parents=True)
    program.write_text("#!/bin/sh\nprintf '%s\\0' \"$@\"\nexit 7\n")
    program.chmod(0o755)
    step = ACTION["runs"]["steps"][-1]
    given = {name: declared.get("default") for name, declared in ACTION["inputs"].items()} | {"run": SCRIPT, **inputs}
    env = {name: given[value.split()[1].removeprefix("inputs.")] for name, value in step["env"].items()}
    env |= {"RUNNER_TEMP": str(tmp_path), "PATH": os.environ["PATH"]}
    done = subprocess.run(["bash", "-eo", "pipefail", "-c", step["run"]], env=env, capture_output=True, text=True, check=False)
    assert (done.returncode, done.stdout.split("\0")[:-1]) == (7, arguments)


def test_it_names_every_fault():
    assert [name for name in FAULT_NAMES if name not in ACTION["inputs"]["fault"]["description"]] == []


def test_no_input_reaches_hash_files():
    """On GitHub that function throws on ./shop.yaml and ../shop.yaml. `act` hides that."""
    assert "hashFiles" not in yaml.safe_dump([step.get("with") for step in ACTION["runs"]["steps"]])
