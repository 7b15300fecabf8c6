"""The wheel in an empty folder, without Pulumi or root: the ten-line test of docs/guide/testing.md, as it stands there."""

import os
import re
import subprocess

from tests.live.harness import ROOT, counts_of
from tests.live.new_user import NOBODY, PYTHON, give_to_user
from tests.live.programs import Program


def test_a_naive_client_fails_in_a_failover_and_a_patient_one_passes(installation):
    example = re.search(r"```python\n(.*?)```", (ROOT / "docs" / "guide" / "testing.md").read_text(), re.DOTALL)[1]
    assert len([line for line in example.splitlines() if line]) <= 10
    folder = installation / "sandbox"
    (folder / "home").mkdir(parents=True)
    (folder / "test_cart.py").write_text(example)
    give_to_user(folder)
    env = {
        name: value
        for name, value in os.environ.items()
        if not name.startswith(("PULUMI", "PYTHON", "PYTEST", "XDG_", "REDIS_TOPOLOGIES_"))
    }
    env |= {"HOME": f"{folder}/home", "PATH": f"{folder}/.venv/bin:/usr/bin:/bin"}
    user = Program(folder, "", env, NOBODY)
    user.run(PYTHON, "-m", "venv", ".venv")
    user.run("pip", "install", "--quiet", "--no-cache-dir", "--no-compile", *map(str, installation.glob("*.whl")))

    command = ["pytest", "--junitxml=report.xml"]
    done = subprocess.run(command, cwd=folder, env=env, capture_output=True, text=True, check=False, timeout=300, **NOBODY)

    counts = counts_of(folder / "report.xml")
    assert (counts.passed, counts.failed) == (1, ("test_the_cart_survives_a_failover[naive]",)), done.stdout + done.stderr
    assert "Logs of sandbox-" in done.stdout
    assert re.search(r"^node-2 \| ", done.stdout, re.MULTILINE)
    assert {path.name for path in (folder / "home").iterdir()} <= {".cache"}, "a sandbox keeps no state"
