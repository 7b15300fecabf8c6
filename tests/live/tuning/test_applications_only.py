"""`advise` counts the applications' requests alone, and `benchmark` leaves their stack as it found it."""

import json
import signal
import subprocess
import sys
import threading

import pytest

from tests.live.harness import module_stack, run
from tests.live.sandboxes import running_stack
from tests.waiting import wait_until
from topologies.errors import ExitCode
from topologies.servers.application_client import application_client

pytestmark = pytest.mark.full

SPEC = {"topology": "sentinel", "replicas": 2, "memory": {"maxmemory": "64mb"}, "replication": {"backlog": "8mb"}}
stack = module_stack(running_stack, "applications", SPEC)


def calls_per_second(stack):
    found = json.loads(stack.script("advise", "--json", "--seconds", "5").ok().output)
    return {use["command"]: use["calls_per_second"] for use in found["commands"]}


def test_an_idle_stack_has_no_requests_and_a_write_counts_once(stack):
    assert calls_per_second(stack) == {}
    client = application_client(stack.access())
    has_ended = threading.Event()

    def work():
        while not has_ended.wait(0.01):
            client.set("key", "value")
            client.get("key")

    worker = threading.Thread(target=work)
    worker.start()
    try:
        rates = calls_per_second(stack)
    finally:
        has_ended.set()
        worker.join()
        client.delete("key")
    assert rates.keys() == {"set", "get"}
    assert rates["set"] == pytest.approx(rates["get"], rel=0.05)


def test_a_benchmark_that_does_not_fit_writes_nothing(stack):
    refused = stack.script("benchmark", "--size", "100000", "--keys", "1000")
    assert (refused.code, application_client(stack.access()).dbsize()) == (ExitCode.USAGE, 0), refused.told()
    refused.says("Nothing was written")


@pytest.mark.parametrize("ending", ["Ctrl-C", "kill -9", "its clients are disconnected"])
def test_a_benchmark_that_ends_early_removes_its_keys(stack, ending):
    client = application_client(stack.access())
    client.flushdb()
    command = [sys.executable, "scripts/benchmark.py", "--stack", stack.name, "--keys", "500", "--rate", "200", "--rounds", "100"]
    with subprocess.Popen(command, env=stack.env) as benchmark:
        try:
            wait_until("its keys", lambda: "" if client.dbsize() == 500 else "not all", 60)
            if ending == "its clients are disconnected":
                stack.script("cli", "CLIENT", "KILL", "USER", "app").ok()
            else:
                benchmark.send_signal(signal.SIGINT if ending == "Ctrl-C" else signal.SIGKILL)
            assert benchmark.wait(60) != 0
        finally:
            benchmark.kill()
    client = application_client(stack.access())
    wait_until("the removal", lambda: f"{keys} keys" if (keys := client.dbsize()) else "", 15)
    run([sys.executable, "scripts/drill.py", "heal", "--stack", stack.name], stack.env).ok()  # a killed one keeps its lock
