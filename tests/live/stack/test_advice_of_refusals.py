"""Refusals that no other test meets. Each names a command, and that command does what the refusal promises."""

import re
import shutil
import subprocess
import sys
import time
from datetime import datetime

import pytest

from tests.drills.drilling import journal_of, run_drill
from tests.live.following import follow
from tests.live.harness import ROOT, deployed_stack, fresh_name, module_stack, run
from tests.live.ledger import fill, lost
from topologies.errors import ExitCode
from topologies.plan.addresses import preferred_index
from topologies.remedies import Remedy
from topologies.spec.load import load_spec
from topologies.spec.ports_and_subnets import default_subnet

pytestmark = pytest.mark.full

PROGRAM = (sys.executable, "-m", "topologies.commands")
GRACE_SECONDS = 5
IN_MEMORY = {"topology": "standalone", "persistence": {"policy": "none"}}

stack = module_stack(deployed_stack, "advice", IN_MEMORY)


def test_a_name_that_fits_no_stack_is_corrected(stack, tmp_path):
    refusal = run([*PROGRAM, "init", str(tmp_path / "My_Shop"), "--topology", "cluster"], stack.env).failed(ExitCode.USAGE)
    follow(Remedy.INIT, refusal, stack.env).ok()
    assert load_spec(tmp_path / "my-shop.yaml").topology == "cluster"


def test_the_list_shows_the_stacks_that_a_wrong_spec_may_have_meant(stack, tmp_path):
    (other := tmp_path / stack.spec.name).write_text(stack.spec.read_text())
    refusal = run([*PROGRAM, "down", str(other)], stack.env).failed(ExitCode.USAGE)
    follow(Remedy.LIST_STACKS, refusal, stack.env).says(stack.name)


def test_the_doctor_names_what_cli_lacks(stack, tmp_path):
    (tmp_path / "pulumi").symlink_to(shutil.which("pulumi"))
    env = stack.env | {"PATH": str(tmp_path)}
    refusal = run([*PROGRAM, "cli", "--stack", stack.name, "PING"], env)
    follow(Remedy.DOCTOR, refusal.failed(), env).ok().says("docker command")


def test_a_drill_that_would_delete_data_runs_once_that_is_allowed(make, tmp_path):
    stack = make(IN_MEMORY)
    fill(stack.access(), "only-in-memory", 10)
    refusal = run_drill(stack, "crash-restart", tmp_path).failed(ExitCode.MISSED).says("would delete the data")
    follow(Remedy.ALLOW_LOSS, refusal, stack.env).ok()
    assert journal_of(run_drill(stack, "crash-restart", tmp_path, "--no-up", "--rate", "50"), tmp_path).problems == ()


def test_a_rotation_that_was_killed_is_finished_before_a_drill(stack, tmp_path):
    command = [*PROGRAM, "rotate", "passwords", "--stack", stack.name, "--grace", f"{GRACE_SECONDS}s"]
    with subprocess.Popen(command, cwd=ROOT, env=stack.env, stderr=subprocess.PIPE, text=True) as rotation:
        next(line for line in rotation.stderr if "old passwords are valid until" in line)
        rotation.kill()
    refusal = run_drill(stack, "rotate-passwords", tmp_path).failed().says("another rotation is not finished")
    named = re.search(r"wait until (.*?) UTC", " ".join(refusal.text.split()))[1]
    time.sleep(max(0, datetime.fromisoformat(f"{named}Z").timestamp() - time.time()))
    follow(Remedy.ROTATE, refusal, stack.env).ok().says("done")
    assert not any(login.also_valid for login in stack.access().inventory.logins.values())


def test_the_subnet_changes_after_down_and_the_data_stays(make):
    stack = make({"topology": "standalone"})
    ledger, subnet = fill(stack.access(), "kept", 10), str(default_subnet(preferred_index(fresh_name("other"))))
    refusal = stack.script("up", "--set", f"network.subnet={subnet}").failed(ExitCode.INVALID)
    follow(Remedy.DOWN, refusal, stack.env).ok()
    stack.script("up").ok()
    assert str(stack.access().inventory.network.subnet) == subnet
    assert lost(stack.access(), ledger) == []


def test_a_secret_is_stored_encrypted(stack):
    secret, name = "https://127.0.0.1/s3cret", "monitoring.webhook"
    refusal = stack.script("up", "--set", f"{name}={secret}").failed(ExitCode.USAGE)
    follow(Remedy.PULUMI, refusal, stack.env, text=secret).ok()
    assert secret not in stack.stack_file.read_text()
    assert stack.pulumi("config", "get", name, "--stack", stack.name).ok().output.strip() == secret
    stack.pulumi("config", "rm", name, "--stack", stack.name).ok()


def test_kept_data_that_does_not_fit_the_spec_is_deleted(make):
    stack = make({"topology": "standalone"})
    fill(stack.access(), "kept", 10)
    stack.script("down").ok()
    stack.write_spec({"topology": "cluster", "replicas": 0})
    refusal = stack.script("up").failed(ExitCode.INVALID).says("does not fit")
    follow(Remedy.DELETE_DATA, refusal, stack.env).ok()
    assert stack.volumes() == []
    stack.script("up", "--dry-run").ok()
