"""The tests of examples/api, which run in its own environment."""

import os
import subprocess

import pytest

from tests.live.harness import ROOT

API = ROOT / "examples" / "api"
MISSING = "" if (API / ".venv" / ".complete").exists() else "examples/api/.venv is missing; bash toolchain/steps/api.sh makes it"


@pytest.mark.skipif(bool(MISSING), reason=MISSING)
def test_the_tests_of_the_http_service_pass() -> None:
    path = os.pathsep.join(map(str, (API, ROOT / "examples" / "python", ROOT)))
    command = [str(API / ".venv" / "bin" / "python"), "-m", "pytest", "-q", "-p", "no:cacheprovider", "tests"]
    done = subprocess.run(
        command, cwd=API, env={**os.environ, "PYTHONPATH": path}, capture_output=True, text=True, timeout=120, check=False
    )
    assert done.returncode == 0, done.stdout + done.stderr
    assert " passed" in done.stdout and "skipped" not in done.stdout, done.stdout
