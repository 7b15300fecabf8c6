"""What the users of a framework see while its Redis fails over: nothing but a pause, with the settings of the examples."""

import json
import os
import subprocess
import sys
import time
from contextlib import ExitStack
from pathlib import Path
from typing import Any

import pytest

from tests.live.harness import ROOT, Stack
from tests.waiting import wait_until
from topologies.errors import ToolkitError
from topologies.health.diagnosing.diagnosis import diagnose_servers
from topologies.health.observing.observation import observe_stack
from topologies.servers.application_client import primary_name

pytestmark = pytest.mark.live

EXAMPLES = ROOT / "examples" / "frameworks" / "failover"
SPEC: dict[str, Any] = {"topology": "sentinel", "memory": {"maxmemory": "64mb"}, "replication": {"backlog": "8mb"}}
INSTALL_SECONDS = 300
FEWEST_REQUESTS = 30
LONGEST_PAUSE = 20
"""Longest wait of a user, in seconds: a worker of RQ notices after 11 that the primary hangs."""
PYTHON = {
    "django_cache_and_sessions": ("django", "django-redis"),
    "flask_sessions": ("flask", "flask-session"),
    "rq_jobs": ("rq",),
}
PAUSE_EVEN_IF_PRIMARY_HANGS = ("django_cache_and_sessions", "flask_sessions", "rq_jobs")
"""The others keep some users waiting, as docs/guide/connecting.md says."""


def test_a_failover_is_a_pause_for_sessions_in_django(start, tmp_path: Path) -> None:
    install_python(tmp_path, PYTHON["django_cache_and_sessions"])
    stack = start(SPEC)
    (seen,) = through_failover(stack, tmp_path, [["venv/bin/python", str(EXAMPLES / "django_cache_and_sessions.py")]]).values()
    assert "problem" not in seen, seen


@pytest.mark.full
def test_celery_works_through_the_sentinels(start, tmp_path):
    """Without a failover, in which Celery can lose a task that is under way, as its example says."""
    install_python(tmp_path, ("celery", "packaging"))
    env = environment(start(SPEC), tmp_path, seconds=5)
    command = ["venv/bin/python", str(EXAMPLES / "celery_tasks.py")]
    done = subprocess.run(command, cwd=tmp_path, env=env, capture_output=True, text=True, timeout=120, check=False)
    assert done.returncode == 0, done.stderr
    seen = json.loads(done.stdout.splitlines()[-1])
    assert seen["errors"] == []
    assert seen["done"] > 0


@pytest.mark.full
def test_a_failover_is_a_pause_for_the_other_frameworks(start, tmp_path: Path) -> None:
    install_python(tmp_path, [package for packages in PYTHON.values() for package in packages])
    install(["npm", "install", "--silent", "--no-audit", "--no-fund", "bullmq", "ioredis"], tmp_path)
    (tmp_path / "bullmq_jobs.mjs").write_text(
        (EXAMPLES / "bullmq_jobs.mjs").read_text()
    )  # it looks for modules in its own folder
    (tmp_path / "main.go").write_text((EXAMPLES / "go-redis" / "main.go").read_text())
    for command in (["go", "mod", "init", "visits"], ["go", "mod", "tidy"], ["go", "build", "-o", "visits"]):
        install(command, tmp_path)
    commands = [
        *(["venv/bin/python", str(EXAMPLES / f"{name}.py")] for name in PYTHON),
        ["node", "bullmq_jobs.mjs"],
        ["./visits"],
    ]
    patient = [command for command in commands if Path(command[-1]).stem in PAUSE_EVEN_IF_PRIMARY_HANGS]
    stack, results = start(SPEC), {}
    for hangs, examples in ((False, commands), (True, patient)):
        for name, seen in through_failover(stack, tmp_path, examples, hangs).items():
            results[f"{name}, the primary {'hangs' if hangs else 'is killed'}"] = seen
    print(json.dumps(results, indent=1))
    assert [name for name, seen in results.items() if "problem" in seen] == [], results


def install_python(folder: Path, packages: Any) -> None:
    install([sys.executable, "-m", "venv", "venv"], folder)
    install(["venv/bin/pip", "install", "--quiet", "redis", *packages], folder)


def install(command: list[str], folder: Path) -> None:
    done = subprocess.run(command, cwd=folder, capture_output=True, text=True, timeout=INSTALL_SECONDS, check=False)
    assert done.returncode == 0, f"{command} ended with {done.returncode}: {done.stdout[-500:]}{done.stderr[-3000:]}"


def environment(stack, folder, seconds):
    connection = folder / "connection.json"
    connection.touch(mode=0o600)
    connection.write_text(json.dumps(stack.outputs()["connection"]))
    return {**os.environ, "CONNECTION": str(connection), "SECONDS_TO_RUN": str(seconds)}


def through_failover(stack: Stack, folder: Path, commands: list[list[str]], hangs: bool = False) -> dict[str, dict[str, Any]]:
    """Run examples side by side, and kill the primary or let it hang while they work; returns what the users of each saw."""
    access = stack.access()
    wait_until("a healthy stack", lambda: diagnose_servers(observe_stack(access), access.inventory).reasons, 60)
    victim = primary_name(access)
    node = stack.container(victim)
    begin_seconds = 3 + 2 * len(commands)  # all work for some seconds before the failure
    env = environment(stack, folder, begin_seconds + 17)
    with ExitStack() as running:
        processes = {
            Path(command[-1]).stem: running.enter_context(
                subprocess.Popen(command, cwd=folder, env=env, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)
            )
            for command in commands
        }
        for process in processes.values():
            running.callback(process.kill)
        time.sleep(begin_seconds)
        (node.pause if hangs else node.kill)()
        try:
            wait_until("another primary", lambda: still_waiting(access, victim), 30)
            if not hangs:
                node.start()
            return {name: seen_by_users(process) for name, process in processes.items()}
        finally:
            if hangs:  # not earlier: what waits for this node would go on
                node.unpause()


def seen_by_users(process: subprocess.Popen[str]) -> dict[str, Any]:
    """What an example measured, with a `problem` if that was more than a pause."""
    try:
        output, errors = process.communicate(timeout=60)
    except subprocess.TimeoutExpired:
        return {"problem": "a user still waits for an answer"}
    if process.returncode != 0 or not output.strip():
        return {"problem": f"ended with {process.returncode}: {output[-1000:]}{errors[-2000:]}"}
    seen: dict[str, Any] = json.loads(output.splitlines()[-1])
    harmless = seen["errors"] == [] and seen["done"] > FEWEST_REQUESTS and 1 < seen["longest_seconds"] < LONGEST_PAUSE
    return seen if harmless else {**seen, "problem": "a user saw more than a pause"}


def still_waiting(access: Any, victim: str) -> str:
    try:
        return "" if primary_name(access) != victim else f"{victim} is still primary"
    except ToolkitError as error:
        return str(error)
