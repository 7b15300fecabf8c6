"""Applications with nothing but a `redis://` URL go on after the primary is killed."""

import os
import subprocess
from contextlib import ExitStack
from pathlib import Path

import pytest

from tests.drills.drilling import FAST
from tests.live.clients.test_framework_failover import install, install_python
from tests.live.endpoint.plain_clients import SECONDS, primary_of
from tests.live.harness import ROOT
from tests.live.sandboxes import running_stack
from tests.waiting import wait_until

pytestmark = pytest.mark.full

APPLICATIONS = Path(__file__).with_name("applications")
PROGRAMS = ("django_cache.py", "celery_tasks.py", "rq_jobs.py", "visits.php")
WORKERS = {"celery": ("--app", "celery_tasks", "worker", "--concurrency", "1"), "rq": ("worker-pool",)}
"""A single worker of RQ exits when it loses its connection during a job; the pool starts another."""
REQUESTS = 10
MOST_ERRORS = 3
"""The interrupted request, one that connects before the endpoint notices, and a job that was lost with the last writes."""


def test_django_celery_rq_and_php_go_on_after_a_crash(tmp_path, pytestconfig):
    install_python(tmp_path, ("django", "celery[redis]", "rq"))
    install(["bash", "toolchain/steps/php.sh"], ROOT)
    binaries = tmp_path / "venv" / "bin"
    commands = {name: [binaries / name, *arguments] for name, arguments in WORKERS.items()}
    commands |= {name: ["php" if name.endswith(".php") else binaries / "python", name] for name in PROGRAMS}

    def outcomes(name):
        return (tmp_path / f"{name}.out").read_text().split()

    def serve_more():
        goals = {name: outcomes(name).count("ok") + REQUESTS for name in PROGRAMS}

        def missing():
            return "; ".join(f"{name}: {outcomes(name)[-3:]}" for name in PROGRAMS if outcomes(name).count("ok") < goals[name])

        wait_until("served requests", missing, SECONDS)

    spec = {"topology": "sentinel", "endpoint": {}}
    with running_stack("frameworks", spec, tmp_path, pytestconfig, **FAST["sentinel"]) as stack, ExitStack() as running:
        url = stack.outputs()["connection"]["host"]["url"]
        env = {**os.environ, "REDIS_URL": url, "RQ_REDIS_URL": url, "PYTHONDONTWRITEBYTECODE": "1"}
        for name, command in commands.items():
            output = running.enter_context((tmp_path / f"{name}.out").open("w"))
            process = running.enter_context(
                subprocess.Popen(command, cwd=APPLICATIONS, env=env, stdout=output, start_new_session=True)
            )
            running.callback(os.killpg, process.pid, 9)
        serve_more()
        before = {name: len(outcomes(name)) for name in PROGRAMS}
        stack.container(primary_of(stack.access())).kill()
        serve_more()
    errors = {name: [found for found in outcomes(name)[before[name] :] if found != "ok"] for name in PROGRAMS}
    print(errors)
    assert all(len(found) <= MOST_ERRORS for found in errors.values()), errors
