"""The user's commands, in a real shell."""

import subprocess
import sys

import pytest

from tests.waiting import wait_until
from topologies.drills.external.shell_fault import ShellFault
from topologies.drills.faults.fault_failed import FaultFailed


def fault(inject, heal):
    return ShellFault(inject, heal, passwords=["hunter2"])


def test_the_heal_runs_once_and_only_after_an_injection(tmp_path):
    shell = fault(f"echo broken >> {tmp_path}/log; exit 3", f"echo healed >> {tmp_path}/log")
    assert shell.heal() is None
    shell.inject()
    assert shell.has_failed
    shell.heal()
    assert shell.heal() is None
    assert (tmp_path / "log").read_text() == "broken\nhealed\n"


def test_a_password_in_one_command_is_hidden_in_the_output_of_both():
    shell = fault("echo s3cret", "echo redis-cli -a s3cret ping")
    assert "s3cret" not in shell.inject() + shell.heal()


def test_output_is_plain_text_without_the_password():
    shell = fault(r"printf 'hunter2\033[2J\377'", "echo hunter2; false")
    sentence = shell.inject()
    with pytest.raises(FaultFailed) as failure:
        shell.heal()
    assert sentence.isprintable()
    assert "hunter2" not in sentence + str(failure.value)


KILLED = """
import os, sys
from topologies.drills.external.shell_fault import ShellFault
inject = f"{sys.argv[2]} kill -9 {os.getpid()}; sleep 0.3; echo broken >> {sys.argv[1]}"
ShellFault(inject, f"echo healed >> {sys.argv[1]}", passwords=()).inject()
"""


@pytest.mark.parametrize("background", ["", "timeout 60 sh -c 'until grep -q healed {log}; do sleep 0.1; done' &"])
def test_the_heal_of_a_killed_drill_waits_for_the_injection_but_not_for_its_background_process(tmp_path, background):
    log = tmp_path / "log"
    log.touch()
    assert subprocess.run([sys.executable, "-c", KILLED, log, background.format(log=log)], check=False).returncode == -9
    wait_until("the heal", lambda: "" if "healed" in log.read_text() else "not yet", 30)
    assert log.read_text() == "broken\nhealed\n"
