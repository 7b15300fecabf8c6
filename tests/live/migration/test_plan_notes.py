"""`migrate plan` on a hardened source, and the spec that it writes."""

import subprocess
import sys

import pytest
import yaml

from tests.live.plain_source import plain_source

pytestmark = pytest.mark.live

PASSWORD = "the p@ss:word"


@pytest.mark.parametrize("image", ["redis-8.0", pytest.param("valkey-9.1", marks=pytest.mark.full)])
def test_it_names_disabled_commands_and_more_memory_and_keeps_the_password(image, tmp_path):
    (file := tmp_path / "password").write_text(f"{PASSWORD}\n")
    hardened = ("--maxmemory", "64mb", "--rename-command", "FLUSHALL", "", "--rename-command", "KEYS", "hidden")
    with plain_source(*hardened, image=image, password=PASSWORD) as source:
        plan = ["migrate", "plan", "--from", source.url, "--password-file", str(file), "--keep-password"]
        done = subprocess.run([sys.executable, "-m", "topologies.commands", *plan], capture_output=True, text=True, check=False)
    said = " ".join(done.stderr.split())
    assert done.returncode == 0, said
    assert "disabled or renamed FLUSHALL, KEYS;" in said and "app may run KEYS in the stack" in said
    assert "maxmemory is raised from 64mb" in said
    spec = yaml.safe_load(done.stdout)
    assert (spec["passwords"], spec["password_only_login"]) == ({"app": {"file": str(file)}}, True)
    assert PASSWORD not in done.stdout + done.stderr
