"""Creating a cluster of 3 shards with a replica each, next to `docker run` and `redis-cli --cluster create`."""

import json
import os
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from pathlib import Path

from bench.comparison import Comparison
from bench.docker_run_cluster import DockerRunCluster, blank_nodes, plain_commands, removed
from bench.pulumi_stack import UP, pulumi_stack
from bench.usage import Usage, measured, resources, seconds
from topologies.errors import CheckFailed
from topologies.health.diagnosing.diagnosis import diagnose_servers
from topologies.health.diagnosing.problem_types import StackState
from topologies.health.observing.observation import observe_stack
from topologies.operations.converge.converge import converge
from topologies.plan.addresses import addressing
from topologies.plan.nodes import Plan, make_plan
from topologies.spec.fields.stack import Spec
from topologies.stack.inventory import Access
from topologies.stack.pulumi_cli.backend import local_backend

SPEC = {"topology": "cluster", "shards": 3, "replicas": 1, "memory": {"maxmemory": "64mb"}, "replication": {"backlog": "8mb"}}
ADDRESS_INDEX = 63
AGREEMENT_SECONDS = 60
MINIMAL_PROGRAM = Path(__file__).parent / "bare_pulumi"
LIBRARIES = "docker pydantic.main yaml"
"""The command, the program and the provider each need them for their checks."""


def compare_provisioning(rounds: int) -> list[Comparison]:
    """`up` from nothing and without changes; peers are plain docker and a minimal Pulumi program.

    The floor of an unchanged `up` is that program with one dynamic resource, for which Pulumi starts a second Python.
    """
    docker: list[float] = []
    minimal: list[tuple[float, float, float, float]] = []
    first: list[float] = []
    by_pulumi: list[float] = []
    by_command: list[Usage] = []
    by_make: list[Usage] = []
    for _ in range(rounds):
        docker.append(with_docker_run())
        minimal.append(_with_minimal_program())
        with pulumi_stack("provision", SPEC) as stack:
            first.append(stack.up_seconds)
            by_pulumi.append(_seconds(stack.up))
            with measured(by_command):
                stack.run(sys.executable, "-m", "topologies.commands", "up", "--stack", stack.name)
            with measured(by_make):
                stack.run("make", "up", f"STACK={stack.name}")
    minimal_first, minimal_unchanged, floor, with_libraries = zip(*minimal, strict=True)
    return [
        Comparison("first pulumi up, next to docker run", "s", tuple(first), tuple(docker)),
        Comparison("floor: a minimal Pulumi program and redis-cli, next to the same", "s", minimal_first, tuple(docker)),
        Comparison("first pulumi up, next to a minimal Pulumi program", "s", tuple(first), minimal_first, target=1.0),
        Comparison("unchanged make up, next to the unchanged minimal program", "s", seconds(by_make), minimal_unchanged, 1.8),
        Comparison("unchanged redis-topologies up, next to the same", "s", seconds(by_command), minimal_unchanged),
        Comparison("unchanged pulumi up, next to the same", "s", tuple(by_pulumi), minimal_unchanged),
        Comparison("floor: the minimal program with one dynamic resource, next to the same", "s", floor, minimal_unchanged),
        Comparison("floor: that behind a command, with the imports of our libraries", "s", with_libraries, minimal_unchanged),
        *resources("unchanged make up", by_make),
    ]


def compare_forming(rounds: int) -> list[Comparison]:
    """Six blank servers become a cluster of which every node has the same view."""
    ours: list[float] = []
    peer: list[float] = []
    for _ in range(rounds):
        for figures, form in ((peer, _form_with_redis_cli), (ours, _form_with_converge)):
            with blank_nodes(_plan("bench-form")) as (cluster, access):
                _await_settled_servers(access)
                figures.append(_seconds(lambda: form(cluster, access)))  # noqa: B023 - called at once
    return [Comparison("forming a cluster, next to redis-cli --cluster create", "s", tuple(ours), tuple(peer), target=0.4)]


def forming_seconds(tls: str) -> float:
    """How long it takes until six blank servers are a cluster of which every node has the same view."""
    with blank_nodes(_plan("bench-form", tls)) as (cluster, access):
        _await_settled_servers(access)
        return _seconds(lambda: _form_with_converge(cluster, access))


def _plan(stack: str, tls: str = "off") -> Plan:
    return make_plan(Spec.model_validate({**SPEC, "tls": tls}), stack, addressing(ADDRESS_INDEX), "bench")


def _seconds(action: Callable[[], object]) -> float:
    began = time.perf_counter()
    action()
    return time.perf_counter() - began


def with_docker_run() -> float:
    with removed(_plan("bench-peer")) as cluster:

        def provision() -> None:
            cluster.create_network()
            cluster.start_nodes([], plain_commands(cluster.plan))
            _create_with_redis_cli(cluster)

        return _seconds(provision)


def _create_with_redis_cli(cluster: DockerRunCluster) -> None:
    cluster.await_ping()
    cluster.create_cluster()
    cluster.await_ok()


def _with_minimal_program() -> tuple[float, float, float, float]:
    """Seconds until the cluster works, of an unchanged update, of one with a dynamic resource, and of that with our libraries."""
    with removed(_plan("bench-pulumi")) as cluster, tempfile.TemporaryDirectory() as folder:
        plan = cluster.plan
        nodes = [
            {
                "name": node.name, "container": node.container, "volume": node.volume, "command": command[1:],
                "address": node.announced_address, "port": node.port, "host_port": node.host_port,
            }
            for node, command in zip(plan.data_nodes, plain_commands(plan), strict=True)
        ]  # fmt: skip
        settings = {
            "label": cluster.label,
            "network": plan.network,
            "subnet": plan.subnet,
            "image": plan.image,
            "user": plan.user,
        }
        file = Path(folder) / "plan.json"
        file.write_text(json.dumps({**settings, "nodes": nodes}))
        environment = {"PLAN": str(file), "PULUMI_BACKEND_URL": local_backend(Path(folder)), "PULUMI_CONFIG_PASSPHRASE": "bench"}

        own = {name: value for name, value in os.environ.items() if name != "PULUMI_CONFIG_PASSPHRASE_FILE"} | environment

        def run_pulumi(*arguments: str) -> None:
            command = ["pulumi", *arguments, "--stack", "bench", "--non-interactive"]
            answer = subprocess.run(command, cwd=MINIMAL_PROGRAM, env=own, capture_output=True, text=True, check=False)
            if answer.returncode != 0:
                raise CheckFailed(f"the minimal Pulumi program failed: {answer.stdout}{answer.stderr}")

        def provision() -> None:
            run_pulumi(*UP)
            _create_with_redis_cli(cluster)

        try:
            run_pulumi("stack", "init")
            first = _seconds(provision)
            unchanged = _seconds(lambda: run_pulumi(*UP))
            own["WITH_DYNAMIC_RESOURCE"] = "1"
            run_pulumi(*UP)
            dynamic = _seconds(lambda: run_pulumi(*UP))
            own.update(PROGRAM_IMPORTS=LIBRARIES, PROVIDER_IMPORTS=f"{LIBRARIES} redis")
            command = [sys.executable, "-c", f"import typer, {', '.join(LIBRARIES.split())}"]
            start = _seconds(lambda: subprocess.run(command, check=True))
            return first, unchanged, dynamic, start + _seconds(lambda: run_pulumi(*UP))
        finally:
            (MINIMAL_PROGRAM / "Pulumi.bench.yaml").unlink(missing_ok=True)


def _form_with_converge(_cluster: DockerRunCluster, access: Access) -> None:
    converge(access, report=lambda _line: None)
    _await_equal_views(access)


def _form_with_redis_cli(cluster: DockerRunCluster, access: Access) -> None:
    cluster.create_cluster("--user", "admin", "--no-auth-warning", password=access.credentials.password("admin"))
    _await_equal_views(access)


def _await_equal_views(access: Access) -> None:
    """Wait until every node sees the same cluster, judged by the same code for both sides."""
    deadline = time.monotonic() + AGREEMENT_SECONDS
    while (found := diagnose_servers(observe_stack(access), access.inventory)).state is not StackState.OK:
        if time.monotonic() > deadline:
            raise CheckFailed(f"the nodes do not agree after {AGREEMENT_SECONDS} s: {found.line}")
        time.sleep(0.02)


def _await_settled_servers(access: Access) -> None:
    """Wait until all servers have been up for 3 s: in the first 2 s after its start a primary accepts nobody."""
    deadline = time.monotonic() + AGREEMENT_SECONDS
    while not all(node.info and node.info.uptime_seconds >= 3 for node in observe_stack(access).nodes):
        if time.monotonic() > deadline:
            raise CheckFailed(f"not all servers answer after {AGREEMENT_SECONDS} s")
        time.sleep(0.1)
