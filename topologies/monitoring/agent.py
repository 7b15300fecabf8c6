"""The main program of the monitoring container: runs Prometheus and its helpers, and follows the stacks that join and leave.

Every stack has a JSON file on the container's volume, which `up` writes. When a program ends, so does the agent, and Docker
starts all of them again.
"""

import hashlib
import json
import os
import signal
import subprocess
import sys
import time
from collections.abc import Mapping
from datetime import UTC, datetime
from functools import partial
from threading import Thread
from typing import Any
from urllib.parse import parse_qs, urlsplit

from topologies.monitoring import image, networking, programs
from topologies.monitoring.alert_relay import AlertRelays
from topologies.monitoring.deliveries import Deliveries
from topologies.monitoring.diagnoses import Diagnoses
from topologies.monitoring.exposition import metrics_server
from topologies.monitoring.info_metrics import exporter_has_failed, metrics_from_info
from topologies.monitoring.local_http import fetch
from topologies.monitoring.networking import Networking
from topologies.monitoring.open_alerts import OpenAlerts
from topologies.monitoring.port_forwarder import port_forwarder
from topologies.monitoring.roles import Roles
from topologies.monitoring.stack_metrics import stack_metrics
from topologies.util import one_hop
from topologies.util.waiting import retry

POLL_SECONDS = 1.0
START_SECONDS = 30
STOP_SECONDS = 8
EXPORTER = (image.LOOPBACK, image.EXPORTER_PORT)
PROMETHEUS = (image.LOOPBACK, image.PROMETHEUS_PORT)
ALERTMANAGER = (image.LOOPBACK, image.ALERTMANAGER_PORT)


def main() -> None:
    """Follow the files of the stacks until the container stops or a program ends."""
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(0))
    agent = Agent(Networking(os.environ[networking.VARIABLE]))
    Thread(target=metrics_server((image.LOOPBACK, image.AGENT_PORT), agent.answer).serve_forever, daemon=True).start()
    if one_hop.is_required():
        published = (programs.published_address(), image.PROMETHEUS_PORT)
        Thread(target=port_forwarder(published, PROMETHEUS).serve_forever, daemon=True).start()
    try:
        while True:
            agent.follow()
            time.sleep(POLL_SECONDS)
    finally:
        agent.stop()


class Agent:
    """The programs that run, and the files that they were configured from."""

    def __init__(self, network: Networking) -> None:
        self._network = network
        is_on_loopback = network is Networking.HOST or one_hop.is_required()
        self._prometheus = PROMETHEUS if is_on_loopback else (programs.published_address(), image.PROMETHEUS_PORT)
        self._programs: dict[str, subprocess.Popen[str]] = {}
        self._seen: object = None
        self._roles = Roles()
        self._diagnoses = Diagnoses()
        self._deliveries = Deliveries(image.HOME / image.ALERTS / "deliveries.json")
        self._open_alerts = OpenAlerts(
            image.HOME / image.ALERTS / "open-alerts.json", partial(fetch, ALERTMANAGER, "/api/v2/alerts")
        )
        self._alert_relays = AlertRelays(partial(fetch, self._prometheus))
        self._stacks: programs.Stacks = {}
        self._digests: dict[str, str] = {}

    def follow(self) -> None:
        """Apply changed files, and save and relay the alerts; ends the agent when a program has ended."""
        files = sorted((image.HOME / image.STACKS).glob("*.json"))
        seen = [(file.name, file.stat().st_mtime_ns, file.stat().st_size) for file in files]
        if seen != self._seen:
            texts = {file.stem: text for file in files if (text := file.read_bytes())}
            try:
                stacks = {name: json.loads(text) for name, text in texts.items()}
            except ValueError:
                return  # half written
            self._apply(stacks)
            self._seen, self._digests = seen, {name: hashlib.sha256(text).hexdigest() for name, text in texts.items()}
        for name, program in self._programs.items():
            if program.poll() is not None:
                sys.exit(f"{name} has ended with code {program.returncode}")
        if self._programs:
            self._open_alerts.follow(self._stacks, datetime.now(UTC))
            self._alert_relays.follow(self._stacks)

    def _apply(self, stacks: programs.Stacks) -> None:
        if self._network is Networking.GATEWAY:
            stacks = {name: networking.through_gateway(stack) for name, stack in stacks.items()}
        programs.write_files(stacks)
        self._stacks = stacks
        self._roles.watch(programs.servers(stacks))
        self._diagnoses.watch(stacks)
        self._deliveries.watch(programs.receivers(stacks))
        if self._programs:
            self._reload()
            return
        alertmanager = subprocess.Popen(programs.ALERTMANAGER, stderr=subprocess.PIPE, text=True, errors="replace")
        Thread(target=self._read_log, args=(alertmanager,), daemon=True).start()
        self._programs = {
            "alertmanager": alertmanager,
            "exporter": subprocess.Popen(programs.EXPORTER, text=True, env=os.environ | programs.EXPORTER_ENVIRONMENT),
            "prometheus": subprocess.Popen(programs.prometheus(self._prometheus[0]), text=True),
        }

    def _reload(self) -> None:
        """A program that cannot reload ends the agent, and so starts again with the new files."""
        for address in (ALERTMANAGER, EXPORTER):
            retry("a reload", partial(fetch, address, "/-/reload", "POST"), START_SECONDS, on=ConnectionRefusedError)
        self._programs["prometheus"].send_signal(signal.SIGHUP)

    def _read_log(self, alertmanager: subprocess.Popen[str]) -> None:
        try:
            for line in alertmanager.stderr or ():
                self._open_alerts.note_activity()
                if shown := self._deliveries.read(line):
                    print(shown, file=sys.stderr, flush=True)
        finally:
            alertmanager.terminate()  # without a reader it would block, and send nothing

    def stop(self) -> None:
        for program in self._programs.values():
            program.terminate()
        for program in self._programs.values():
            program.wait(STOP_SECONDS)

    def answer(self, path: str) -> str:
        """Answer Prometheus, or a command that asks for the state or the history of a stack. Raises OSError."""
        request = urlsplit(path)
        parameters = {name: values[0] for name, values in parse_qs(request.query).items()}
        if request.path == "/scrape":
            return self._scrape(path, parameters.get("target", ""))
        if request.path in ("/api/v1/query", "/api/v1/query_range"):  # Commands do not know at which address Prometheus listens.
            return fetch(self._prometheus, path)
        if request.path == "/diagnosis":
            return self._diagnoses.metrics(parameters.get("stack", ""))
        if request.path == "/state":
            return json.dumps(self._state(parameters.get("stack", "")))
        return self._roles.ask() + stack_metrics(self._stacks) + "".join(self._deliveries.metrics())

    def _scrape(self, path: str, target: str) -> str:
        connection = self._roles.connection_to(target)
        if connection is None:
            raise OSError("no stack has this server")
        exported = fetch(EXPORTER, path)
        if not exporter_has_failed(exported):
            return exported
        connection.doubt()
        return exported + metrics_from_info(connection.ask)

    def _state(self, stack: str) -> Mapping[str, Any]:
        """What `notifications.State` holds."""
        groups = json.loads(fetch(self._prometheus, "/api/v1/rules?type=alert"))["data"]["groups"]
        rules = [rule for group in groups for rule in group["rules"]]
        return {
            "registration": self._digests.get(stack) if any(group["name"] == stack for group in groups) else None,
            "alerts": [alert for rule in rules for alert in rule["alerts"] if alert["labels"].get("stack") == stack],
            "silences": json.loads(fetch(ALERTMANAGER, "/api/v2/silences")),
            "deliveries": self._deliveries.of(stack),
        }
