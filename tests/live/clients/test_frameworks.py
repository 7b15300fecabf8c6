"""Frameworks as docs/guide/connecting.md lists them, each really run: nothing that they send may be refused to `app`."""

import json
import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest

from tests.live.harness import ROOT
from topologies.servers.node_connections import Fleet
from topologies.stack.inventory import Access

SCRIPTS = ROOT / "examples" / "frameworks"
PYTHON_PACKAGES = ("django", "celery", "rq", "limits", "redis")
NODE_PACKAGES = ("bullmq", "ioredis")
INSTALL_SECONDS = 300
RUN_SECONDS = 120
SMALL: dict[str, Any] = {"memory": {"maxmemory": "64mb"}, "replication": {"backlog": "16mb"}}

pytestmark = pytest.mark.full


@pytest.fixture(scope="module")
def installed(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """A folder with the newest release of each framework: `venv` and `node_modules`."""
    folder = tmp_path_factory.mktemp("frameworks")
    _run([sys.executable, "-m", "venv", "venv"], folder, INSTALL_SECONDS)
    _run(["venv/bin/pip", "install", "--quiet", *PYTHON_PACKAGES], folder, INSTALL_SECONDS)
    _run(["npm", "install", "--silent", "--no-audit", "--no-fund", *NODE_PACKAGES], folder, INSTALL_SECONDS)
    (folder / "bullmq.mjs").write_text((SCRIPTS / "bullmq.mjs").read_text())  # it looks for modules in its own folder
    return folder


def _run(command: list[str], folder: Path, seconds: float) -> str:
    result = subprocess.run(command, cwd=folder, capture_output=True, text=True, timeout=seconds, check=False)
    assert result.returncode == 0, f"{command[:2]} ended with {result.returncode}: {result.stdout[-500:]}{result.stderr[-3000:]}"
    return result.stdout


def _urls(access: Access) -> list[str]:
    """URLs of the data nodes by their addresses in the stack's network, which a Linux host reaches too."""
    login = f"app:{access.credentials.password('app')}"
    return [f"redis://{login}@{node.address}:{node.port}" for node in access.inventory.data_nodes]


def _refused_commands(access: Access) -> list[str]:
    """What servers refused since they started, because a user may not run it."""
    with Fleet(access, access.inventory.data_nodes) as fleet:
        return [f"{node}: {log}" for node, log in fleet.each(lambda link: link.ask("ACL", "LOG")).items() if log != []]


def test_frameworks_for_one_server_work_with_a_standalone_stack(start, installed: Path) -> None:
    access = start({"topology": "standalone", **SMALL}).access()
    (url,) = _urls(access)
    for script in ("django_cache", "celery_tasks", "rq_jobs", "rate_limits"):
        assert _run(["venv/bin/python", str(SCRIPTS / f"{script}.py"), f"{url}/0"], installed, RUN_SECONDS).endswith("ok\n")
    assert _run(["node", "bullmq.mjs", json.dumps([url])], installed, RUN_SECONDS) == "ok\n"
    assert _refused_commands(access) == []


def test_limits_logs_in_to_a_cluster_with_a_password_that_its_url_encodes(make, installed, tmp_path):
    (tmp_path / "app.password").write_text("a p@ss:word/100%41, and more")
    spec = {"topology": "cluster", "replicas": 0, "passwords": {"app": {"file": str(tmp_path / "app.password")}}, **SMALL}
    url = make(spec).script("connection", "--url").ok().output.strip().replace("redis://", "redis+cluster://")
    assert _run(["venv/bin/python", str(SCRIPTS / "rate_limits.py"), url], installed, RUN_SECONDS) == "ok\n"


def test_frameworks_that_know_clusters_work_with_a_cluster(start, installed: Path) -> None:
    access = start({"topology": "cluster", "replicas": 0, **SMALL}).access()
    urls = _urls(access)
    cluster = "redis+cluster://" + urls[0].removeprefix("redis://") + "".join(f",{url.rpartition('@')[2]}" for url in urls[1:])
    assert _run(["venv/bin/python", str(SCRIPTS / "rate_limits.py"), cluster], installed, RUN_SECONDS) == "ok\n"
    assert _run(["node", "bullmq.mjs", json.dumps(urls)], installed, RUN_SECONDS) == "ok\n"
    assert _refused_commands(access) == []
