"""Each host of a stack on several ones reports its disk."""

import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.live.docker_hosts import HOSTS, SPEC, Machines, stack_on, three_hosts
from tests.live.harness import build_image
from tests.live.monitored import SCRAPE_SECONDS, firing, query
from tests.live.receivers import WebServer, serving
from tests.waiting import wait_until

pytestmark = [pytest.mark.full, pytest.mark.release]

ALERT_SECONDS = 120


@pytest.fixture
def machines() -> Iterator[Machines]:
    build_image("monitoring")
    with three_hosts() as found:
        yield found


def test_a_full_disk_a_missing_reporter_and_a_lost_host_are_reported(
    machines: Machines, tmp_path: Path, pytestconfig: pytest.Config
) -> None:
    with serving(WebServer()) as receiver:
        spec = {name: value for name, value in SPEC.items() if name != "cluster"}
        spec |= {"topology": "replication", "replicas": 2, "monitoring": {"webhook": receiver.url}}
        with stack_on(machines, "disks", tmp_path, pytestconfig, spec) as stack:
            stack.script("hosts", "join").ok()
            stack.script("up").ok()
            disks = f'redis_disk_free_bytes{{stack="{stack.name}"}}'

            def unreported() -> str:
                return ", ".join(sorted(set(HOSTS) - {series["metric"]["docker_host"] for series in query(disks)}))

            wait_until("all disks", unreported, SCRAPE_SECONDS, 1)
            assert not firing(stack.name)

            reporter = f"redis-{stack.name}-disk-reporter"
            machines.docker("c", "kill", reporter)
            for node in stack.access().inventory.nodes:
                if node.docker_host == "a":
                    machines.docker("a", "kill", node.container)
            volume = machines.docker("b", "inspect", "--format", "{{(index .Mounts 0).Source}}", reporter).strip()
            subprocess.run(["mount", "-t", "tmpfs", "-o", "size=8m", "small", volume], check=True)
            try:
                machines.docker("b", "restart", "-t", "0", reporter)
                expected = {"RedisDiskAlmostFull", "RedisMetricsMissing", "RedisHostDown"}
                wait_until("the alerts", lambda: ", ".join(expected - set(receiver.alerts)), ALERT_SECONDS, 1)
            finally:
                subprocess.run(["umount", volume], check=True)
            assert [host for host in HOSTS if receiver.received(text=f"the disk of host {host} ")] == ["b"]
