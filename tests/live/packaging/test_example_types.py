"""`mypy --strict` accepts every Python example, with the type hints of the frameworks that it uses."""

import os
import subprocess
import sys

import pytest
import redis

from tests.live.harness import ROOT

EXAMPLES = ROOT / "examples"
FOLDERS = ("python", "api", "frameworks", "frameworks/failover", "pulumi/shop", "pulumi/worker")
"""Each is checked by itself, because some have modules of the same name."""
FRAMEWORKS = ("fastapi", "httpx2", "celery-types", "django-stubs", "flask-session", "limits", "rq")

pytestmark = pytest.mark.full


@pytest.fixture(scope="module")
def work(tmp_path_factory):
    folder = tmp_path_factory.mktemp("types")
    pip = [sys.executable, "-m", "pip", "install", "--quiet", "--no-compile", "--target", folder / "packages"]
    subprocess.run([*pip, *FRAMEWORKS, f"redis=={redis.__version__}"], check=True, timeout=300)
    return folder


@pytest.mark.parametrize("folder", FOLDERS)
def test_mypy_accepts_the_examples(work, folder):
    env = {**os.environ, "PYTHONPATH": f"{work}/packages", "MYPYPATH": f"{EXAMPLES}/python:{ROOT}"}
    command = [sys.executable, "-m", "mypy", "--strict", "--follow-imports=silent", "--config-file=", f"--cache-dir={work}/cache"]
    files = [file.name for file in (EXAMPLES / folder).glob("*.py")]
    done = subprocess.run([*command, *files], cwd=EXAMPLES / folder, env=env, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
