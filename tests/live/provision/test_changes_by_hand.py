"""What Docker's commands change on a node is drift, and the advice of `status` ends it."""

import json
import os
import re

from tests.live.accidents import Subject
from tests.live.harness import deployed_stack, module_stack, run

UPDATES = {
    "--cpus": "0.5",
    "--cpuset-cpus": "0",
    "--cpu-shares": "256",
    "--pids-limit": "60",
    "--memory": "300m",
    "--memory-swap": "1g",
    "--memory-reservation": "32m",
    "--restart": "no",
}
"""They are all set on one node."""
QUOTA = {"--cpu-quota": "50000", "--cpu-period": "200000"}
"""Docker refuses these beside --cpus, so they are set on the other node."""
NOT_TRIED = {
    "--blkio-weight": "Docker discards it unless the disk's scheduler has weights; see tests/unit/docker/containers",
    "--cpu-rt-period": "no process of a node may use real-time scheduling",
    "--cpu-rt-runtime": "no process of a node may use real-time scheduling",
    "--cpuset-mems": "it is not compared, because Docker does not tell which memory nodes a machine has",
}
ACCIDENTS = {"kill", "pause", "prune", "rename", "rm", "stop"}
"""In tests/live/health/test_accidents.py, with `docker network connect` and `disconnect`."""
CREATE_CONTAINERS = {"create", "run"}
"""In test_recreated_containers.py."""
KEEP_SETTINGS = {
    "attach", "commit", "cp", "diff", "exec", "export", "inspect", "logs", "ls", "port", "restart", "start", "stats", "top",
    "unpause", "wait",
}  # fmt: skip

stack = module_stack(deployed_stack, "by-hand", {"topology": "replication", "replicas": 1, "memory": {"maxmemory": "64mb"}})


def listed(pattern, *command):
    return set(re.findall(pattern, run(["docker", *command, "--help"], os.environ).ok().output, re.MULTILINE))


def test_every_command_and_flag_of_docker_is_accounted_for():
    assert listed(r"^  ([a-z]+)  ", "container") == {"update", *ACCIDENTS, *CREATE_CONTAINERS, *KEEP_SETTINGS}
    assert listed(r"^ +(?:-\w, )?(--[a-z-]+)", "update") - {"--kernel-memory"} == {*UPDATES, *QUOTA, *NOT_TRIED}


def test_docker_update_is_drift_and_is_undone_without_a_restart_twice(stack):
    nodes = [stack.container(name) for name in ("node-1", "node-2")]
    subject = Subject(stack.access(), stack.env, f"redis-topologies status --stack {stack.name}")
    on_first = {"CPUs", "CPU set", "CPU shares", "process ids", "memory", "swap", "memory reservation", "restart policy"}
    for _ in range(2):
        for node, flags in zip(nodes, (UPDATES, QUOTA), strict=True):
            run(["docker", "update", *(f"{flag}={value}" for flag, value in flags.items()), node.id], stack.env).ok()

        rows = json.loads(stack.script("drift", "--json").failed().output)["drift"]
        assert {(row["node"], row["what"]) for row in rows} == {*(("node-1", what) for what in on_first), ("node-2", "CPUs")}
        subject.follow_advice()

    stack.script("drift").ok()
    stack.preview("--expect-no-changes").ok()
    for node in nodes:
        started = node.attrs["State"]["StartedAt"]
        node.reload()
        assert node.attrs["State"]["StartedAt"] == started
    nodes[1].restart()
    nodes[0].restart()  # Docker accepts the values that have lifted the limits
