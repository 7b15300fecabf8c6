"""Code that would drop advice does not pass the type check."""

import re
import subprocess
import sys

from topologies.paths import PROJECT_FOLDER

PROGRAM = """\
from topologies.errors import CheckFailed
from topologies.remedies import Message, Remedy

def fail(message: Message, either: str | Message, error: CheckFailed) -> None:
    CheckFailed("no primary: ", message, either, error, Remedy.UP())
    print(f"no primary: {message!s}, {error!s}, {message.reason}")
    CheckFailed(f"no primary: {message}")  # lost-advice
    CheckFailed(f"{either}")  # lost-advice
    CheckFailed(f"no primary: {error}")  # lost-advice
    CheckFailed(f"no primary; {Remedy.UP()}")  # lost-advice
    CheckFailed("no primary: {}".format(message))  # lost-advice
    CheckFailed("no primary: " + message)  # operator
    CheckFailed("; ".join([message]))  # list-item
"""


def test_only_the_lines_that_drop_advice_are_rejected(tmp_path):
    settings = tmp_path / "mypy.ini"
    settings.write_text(
        f"[mypy]\nplugins = {PROJECT_FOLDER}/toolchain/mypy_advice.py\n[mypy-topologies]\nfollow_imports = skip\n"
    )
    command = [sys.executable, "-m", "mypy", "--config-file", settings, "--cache-dir", tmp_path, "-c", PROGRAM]
    output = subprocess.run(command, cwd=PROJECT_FOLDER, capture_output=True, text=True, check=False).stdout
    expected = [(str(number), line.partition("# ")[2]) for number, line in enumerate(PROGRAM.splitlines(), 1) if "#" in line]
    assert re.findall(r":(\d+): error: .*\[([\w-]+)\]$", output, re.MULTILINE) == expected, output
