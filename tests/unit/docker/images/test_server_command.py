"""Every temporary server is started by one command, which asks the program what it needs."""

import shutil
import subprocess

import pytest

from topologies.docker.images.server_command import BUS_OPTION, server_command
from topologies.paths import PACKAGE


@pytest.mark.parametrize("program", ["redis-server", "valkey-server"])
@pytest.mark.parametrize(("known", "added"), [("port", []), (BUS_OPTION, [f"--{BUS_OPTION}", "no"])])
def test_only_a_server_that_knows_the_bus_option_gets_it(tmp_path, program, known, added):
    server = tmp_path / program
    server.write_text(f"#!/bin/sh\n# {known}\nprintf '%s\\n' \"$@\"\n")
    server.chmod(0o755)
    (tmp_path / "grep").symlink_to(shutil.which("grep"))
    command = server_command("a b.conf", "--save", "", modules=["/own.so SIZE 1"])
    printed = subprocess.check_output(["/bin/sh", "-ec", f"exec {command}"], env={"PATH": str(tmp_path)}, text=True)
    assert printed.splitlines() == ["a b.conf", "--save", "", "--loadmodule", "/own.so", "SIZE", "1", *added]


def test_no_other_module_looks_for_the_server():
    looking = [path.name for path in PACKAGE.rglob("*.py") if "command -v redis-server" in path.read_text()]
    assert looking == ["server_command.py"]
