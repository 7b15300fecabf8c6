"""A signal causes no traceback at any moment. During a command's work it is never lost, and afterwards it changes nothing."""

import os
import signal
import subprocess
import sys

import pytest

from topologies.errors import ExitCode
from topologies.paths import PROJECT_FOLDER

SCRIPT = """
import atexit, signal, sys, time, weakref
from topologies.commands import _command
from topologies.errors import Unreachable

moment, numbers = sys.argv[1], [int(word) for word in sys.argv[2:]]
del sys.argv[1:]
signal.signal(signal.SIGINT, signal.default_int_handler)  # the tests may run under nohup, or as a background job
signal.signal(signal.SIGHUP, signal.SIG_DFL)


def send():
    for number in numbers:
        signal.raise_signal(number)


def send_before(owner, name):
    function = getattr(owner, name)
    setattr(owner, name, lambda *args, **kwargs: (send(), function(*args, **kwargs))[1])


def clean_up():
    if moment == "exit":
        send()
    print("cleaned up")


def refuse():
    atexit.register(clean_up)
    if moment == "finalizer":
        weakref.finalize(lambda: None, send)
        time.sleep(20)
    raise Unreachable("nobody answers")


places = {"start": (_command, "use_docker_context"), "message": (_command, "_report"), "log": (_command.log, "info")}
if moment in places:
    send_before(*places[moment])
_command.run(refuse)
"""
each_signal = pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM, signal.SIGHUP], ids=lambda number: number.name)


def signalled(moment, *numbers):
    command = [sys.executable, "-c", SCRIPT, moment, *(str(int(number)) for number in numbers)]
    environment = {**os.environ, "PYTHONPATH": str(PROJECT_FOLDER)}
    done = subprocess.run(command, env=environment, capture_output=True, text=True, timeout=60, check=False)
    return done.returncode, done.stderr, done.stdout


@each_signal
@pytest.mark.parametrize("moment", ["message", "log", "exit"])
def test_a_command_that_has_ended_still_reports_its_outcome_and_cleans_up(moment, number):
    assert signalled(moment, number) == (ExitCode.UNREACHABLE, "nobody answers\n", "cleaned up\n")


@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM], ids=lambda number: number.name)
def test_a_second_signal_ends_a_process_that_does_not_exit(number):
    assert signalled("exit", number, number) == (-number, "nobody answers\n", "")


@each_signal
def test_a_signal_that_arrives_in_a_finalizer_still_interrupts_the_command(number):
    code, errors, output = signalled("finalizer", number)
    assert (code, output) == (ExitCode.INTERRUPTED, "cleaned up\n")
    assert "Traceback" not in errors


def test_a_command_that_has_not_begun_ends_without_a_word():
    assert signalled("start", signal.SIGINT) == (-signal.SIGINT, "", "")
