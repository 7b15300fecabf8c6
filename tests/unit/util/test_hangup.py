"""A closed terminal ends an update as Ctrl-C does."""

import fcntl
import os
import signal
import subprocess
import sys
import termios

from tests.waiting import wait_until

PULUMI = """
import pathlib, signal, sys, time
folder, signals = pathlib.Path(sys.argv[1]), []
signal.signal(signal.SIGINT, lambda *_: signals.append("SIGINT"))
(folder / "begun").touch()
while not signals:
    time.sleep(0.01)
(folder / "interrupted").touch()
while not (folder / "step ends").exists():
    time.sleep(0.01)
(folder / "signals").write_text(" ".join(signals))
sys.exit(1)
"""
COMMAND = """
import sys
from topologies.stack.pulumi_cli.terminal import exit_code, run_visibly
code = run_visibly([sys.executable, "-c", *sys.argv[1:]], handles_hangup=False)
print("cleaning up", flush=True)
sys.exit(exit_code(code))
"""


def own_the_terminal():
    signal.signal(signal.SIGHUP, signal.SIG_DFL)  # the tests may run under nohup
    fcntl.ioctl(0, termios.TIOCSCTTY, 0)


def test_pulumi_gets_one_interruption_and_finishes_its_step(tmp_path):
    def await_file(name):
        wait_until(name, lambda: "" if (tmp_path / name).exists() else "not yet", 60)

    window, terminal = os.openpty()
    streams = {"stdin": terminal, "stdout": terminal, "stderr": terminal}
    command = [sys.executable, "-c", COMMAND, PULUMI, str(tmp_path)]
    with subprocess.Popen(command, **streams, start_new_session=True, preexec_fn=own_the_terminal) as process:  # noqa: PLW1509
        try:
            os.close(terminal)
            await_file("begun")
            os.close(window)
            await_file("interrupted")
            os.killpg(process.pid, signal.SIGHUP)  # as the shell does
        finally:
            (tmp_path / "step ends").touch()
        assert process.wait(60) == 130
    assert (tmp_path / "signals").read_text() == "SIGINT"
