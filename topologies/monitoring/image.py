"""The container that watches all stacks of a Docker engine: its image, name, ports and folders."""

from pathlib import Path

IMAGE = "redis-topologies/monitoring:1"
CONTAINER = "topologies-monitoring"
VOLUME = "topologies-monitoring"
LABEL = "redis-topologies.monitoring"
"""On the container and its volume; the container's value is the release that it runs."""
LOOPBACK = "127.0.0.1"
PROMETHEUS_PORT = 29384
"""Prometheus serves the live page, too. Above the ports of all stacks, like the next three; see `spec/ports_and_subnets.py`."""
EXPORTER_PORT = 29385
AGENT_PORT = 29386
ALERTMANAGER_PORT = 29387
PORTS = (PROMETHEUS_PORT, EXPORTER_PORT, AGENT_PORT, ALERTMANAGER_PORT)
PAGE_ADDRESS = f"http://{LOOPBACK}:{PROMETHEUS_PORT}/user/"
HELPER_JOBS = ("backups", "disks", "diagnosis")
"""Scrape jobs for helper containers, and for the agent's diagnosis. A stack's file lists their targets under these names."""

HOME = Path("/var/lib/prometheus")
"""Where the volume is mounted. Its folders are those below; only USER can read them."""
USER = 999
"""The same number as in the images of nodes, so that it is nobody else on the machine."""
STACKS = "stacks"
"""A JSON file for each stack, empty for one that has left."""
ELSEWHERE = "elsewhere"
"""In such a file: whether the stack is on other Docker engines than that of the monitoring container."""
AUTHORITY_NOTICE = "authority_notice"
"""In such a file: the Unix time from which on applications need a new certificate authority."""
PAGE = "page"
METRICS = "metrics"
ALERTS = "alertmanager"
FOLDERS = (STACKS, PAGE, METRICS, ALERTS)
RUN = Path("/tmp/monitoring")  # noqa: S108 - the container's own memory
OPERATIONS = RUN / "operations"
"""A JSON file for each operation that is under way; see `operations.py`."""
