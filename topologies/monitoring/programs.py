"""The programs in the monitoring container: their command lines, and their files, made from the registrations of the stacks."""

import fcntl
import json
import os
import socket
import struct
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from topologies.monitoring import image
from topologies.monitoring.container_config import TEMPLATES, alertmanager_config, prometheus_config
from topologies.monitoring.image import RUN
from topologies.monitoring.lasting_connection import Server
from topologies.monitoring.receivers import Receiver, split, through_proxy

Stacks = Mapping[str, Mapping[str, Any]]
"""Registrations by stack. One of an earlier release lacks the newer parts until the next `up` of its stack."""

PASSWORDS = RUN / "passwords.json"
CERTIFICATES = RUN / "ca.pem"
MESSAGES = RUN / "messages.tmpl"
GET_ADDRESS = 0x8915
"""Linux's SIOCGIFADDR."""

# Latency histograms triple the cost of a scrape; percentiles come without them.
EXPORTER = (
    "prometheus-redis-exporter", "-redis.addr=", f"-redis.password-file={PASSWORDS}", f"-tls-ca-cert-file={CERTIFICATES}",
    "-config-command=-",
    "-exclude-latency-histogram-metrics", "-connection-timeout=2s",
    f"-web.listen-address={image.LOOPBACK}:{image.EXPORTER_PORT}",
)  # fmt: skip
EXPORTER_ENVIRONMENT = {"GOGC": "400"}
"""Its heap is so small that it would collect garbage in most scrapes."""
ALERTMANAGER = (
    "prometheus-alertmanager", f"--config.file={RUN}/alertmanager.json", f"--storage.path={image.HOME}/{image.ALERTS}",
    "--cluster.listen-address=", f"--web.listen-address={image.LOOPBACK}:{image.ALERTMANAGER_PORT}",
    "--data.maintenance-interval=30s",  # saves silences, which a power failure would lose for 15 minutes
    "--log.level=debug", "--log.format=json",  # for `deliveries.py`
)  # fmt: skip


def prometheus(address: str) -> tuple[str, ...]:
    return (
        "prometheus", f"--config.file={RUN}/prometheus.json", f"--storage.tsdb.path={image.HOME}/{image.METRICS}",
        "--storage.tsdb.retention.time=31d", "--storage.tsdb.retention.size=1GB", "--log.level=warn",
        f"--web.listen-address={address}:{image.PROMETHEUS_PORT}", f"--web.user-assets={image.HOME}/{image.PAGE}",
        f"--web.external-url=http://{image.LOOPBACK}:{image.PROMETHEUS_PORT}",
        "--query.lookback-delta=1m",  # after an interruption, old numbers and alerts would look like present ones for 5 minutes
        "--web.cors.origin=nobody",  # else every web site that is open in the user's browser could read the metrics
    )  # fmt: skip


def published_address() -> str:
    """Where published ports arrive: on the interface with the default route, so not in the network of a stack.

    Podman may choose any interface.
    """
    if os.environ.get("container") == "podman":  # noqa: SIM112 - Podman's spelling
        return "0.0.0.0"  # noqa: S104
    routes = (line.split() for line in Path("/proc/net/route").read_text().splitlines())
    interface = next(name for name, destination, *_ in routes if destination == "00000000")
    with socket.socket() as probe:
        return socket.inet_ntoa(fcntl.ioctl(probe, GET_ADDRESS, struct.pack("256s", interface.encode()))[20:24])


def servers(stacks: Stacks) -> list[Server]:
    """Every server of every stack."""
    return [
        Server(target, stack["password"], stack["ca"], entry["labels"], _node_addresses(stack))
        for stack in stacks.values()
        for entry in (*stack["targets"], *stack.get("endpoints", ()))
        for target in entry["targets"]
    ]


def _node_addresses(stack: Mapping[str, Any]) -> frozenset[str]:
    return frozenset(node["address"] for node in stack.get("inventory", {}).get("nodes", ()))


def receivers(stacks: Stacks) -> list[Receiver]:
    """Every receiver of every stack."""
    found = []
    for name, stack in stacks.items():
        for receiver in split(name, stack["receivers"], stack.get("heartbeat")):
            found.append(through_proxy(receiver, stack.get("proxy", {})))
    return found


def write_files(stacks: Stacks) -> None:
    """Write the configuration of all programs, and remove the files of stacks that have left."""
    folder = RUN / image.STACKS
    files = {
        PASSWORDS: json.dumps({server.url: server.password for server in servers(stacks)}),
        CERTIFICATES: "".join(stack["ca"] for stack in stacks.values()),
        MESSAGES: TEMPLATES,
        RUN / "prometheus.json": json.dumps(prometheus_config(str(folder))),
        RUN / "alertmanager.json": json.dumps(alertmanager_config(receivers(stacks), [str(MESSAGES)]), ensure_ascii=False),
    }
    for name, stack in stacks.items():
        files[folder / f"{name}.nodes.json"] = json.dumps(stack["targets"])
        files[folder / f"{name}.rules.yml"] = json.dumps(stack["rules"])
        files |= {folder / f"{name}.{job}.json": json.dumps(stack.get(job, [])) for job in image.HELPER_JOBS}
    for needed in (folder, image.OPERATIONS):
        needed.mkdir(parents=True, exist_ok=True)
    for file, text in files.items():
        file.touch(mode=0o600)
        file.write_text(text, encoding="utf-8")
    for file in folder.iterdir():
        if file not in files:
            file.unlink()
