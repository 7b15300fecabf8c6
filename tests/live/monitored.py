"""What tests ask the monitoring container."""

import json
import os
import subprocess
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any
from urllib.parse import quote

from tests.drills.drilling import run_drill
from tests.live.harness import Result, Stack, run
from topologies import PROGRAM
from topologies.monitoring.image import PAGE_ADDRESS
from topologies.monitoring.shared_container import ask
from topologies.security.certificate_authority import NODE_LIFE, Authority, issue
from topologies.servers.node_connections import Link

SMALL: dict[str, Any] = {"memory": {"maxmemory": "64mb"}, "replication": {"backlog": "8mb"}, "monitoring": {}}
"""Fields of a small stack that is watched."""
DRILL_SECONDS = 480
SCRAPE_SECONDS = 30
"""Within this time, Prometheus has asked every node again."""


def query(expression: str) -> list[dict[str, Any]]:
    """The present series of a PromQL expression; none while Prometheus does not answer."""
    answer = ask(f"/api/v1/query?query={quote(expression)}")
    found: list[dict[str, Any]] = json.loads(answer)["data"]["result"] if answer else []
    return found


def firing(stack: str) -> set[str]:
    """The alerts of a stack."""
    return {series["metric"]["alertname"] for series in query(f'ALERTS{{stack="{stack}",alertstate="firing"}}')}


def missing_nodes(stack: Stack) -> str:
    """Nodes that the exporter or the watcher of roles does not reach."""
    nodes = {node.name for node in stack.access().inventory.nodes}
    reached = [
        {entry["metric"]["node"] for entry in query(f'{metric}{{stack="{stack.name}"}}') if entry["value"][1] == "1"}
        for metric in ("redis_up", "redis_node_up")
    ]
    return ", ".join(sorted(nodes - set.intersection(*reached)))


def command(stack: Stack, *arguments: str) -> Result:
    """Run `redis-topologies … --stack NAME`."""
    return run([PROGRAM, *arguments, "--stack", stack.name], stack.env)


def alerts_check(stack: Stack, drill: str) -> str:
    """Run a drill, whose time limits a busy machine may miss; returns what its check of the alerts says if that has passed."""
    report = stack.folder / drill
    ran = run_drill(stack, drill, report, "--no-up", "--rate", "100", seconds=DRILL_SECONDS)
    (repetition,) = json.loads((report / "journal.json").read_text())["repetitions"]
    (check,) = (check for check in repetition["checks"] if check["name"] == "alerts")
    assert check["verdict"] == "true", ran.told()
    return check["summary"]


def page_in_browser(profile: Path) -> str:
    """The live page after its script has run."""
    options = ["--headless=new", "--disable-gpu", "--disable-background-networking", "--no-first-run"]
    options += [f"--user-data-dir={profile}", "--virtual-time-budget=5000", "--dump-dom"]
    if os.geteuid() == 0:
        options.append("--no-sandbox")
    return subprocess.run(["chromium", *options, PAGE_ADDRESS], capture_output=True, text=True, timeout=60, check=True).stdout


def show_old_certificate(stack: Stack, link: Link, left: timedelta) -> None:
    """Give a node a certificate of its stack's authority that expires after `left`."""
    exported = json.loads(stack.pulumi("stack", "export", "--show-secrets", "--stack", stack.name).ok().output)
    resources = exported["deployment"]["resources"]
    secret = next(found["outputs"]["authority"] for found in resources if "authority" in found.get("outputs", {}))
    issued = datetime.now(UTC) - NODE_LIFE + left
    old = issue(Authority(**json.loads(secret["plaintext"])), link.node.name, [link.node.address, "127.0.0.1"], issued)
    stack.container(link.node.name).exec_run(["sh", "-c", 'printf %s "$0" > /tmp/old.pem', old])
    assert link.ask("CONFIG", "SET", "tls-cert-file", "/tmp/old.pem", "tls-key-file", "/tmp/old.pem") == "OK"  # noqa: S108
