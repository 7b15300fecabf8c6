"""Types the commands of a scenario, and keeps its history."""

import json
import shlex
from collections.abc import Callable, Sequence
from dataclasses import fields, replace
from math import inf

from tests.explore import allowances
from tests.explore.accidents import Accidents
from tests.explore.application import Application
from tests.explore.history import Allowed, Audited, Event, Looked, Ran, Recovered, ReportedOk
from tests.explore.scenario import Scenario
from tests.explore.sites import Site, Sites
from tests.explore.terminal import Interruption, Terminal, gives_up_data, json_object
from tests.explore.traffic import Traffic
from tests.explore.user import Status
from topologies.errors import ExitCode
from topologies.spec.failover_time import FaultKind

EFFECT_SECONDS = 5
PATIENCE_SECONDS = 20
"""For a client with default settings, and for what a stack tidies up by itself."""


class NotPlayed(Exception):
    """The healthy stack with which a scenario begins could not be made. `ran` is the command that failed, for the judges."""

    def __init__(self, reason: str, *ran: Ran) -> None:
        super().__init__(reason)
        self.history: list[Event] = list(ran)


class Session:
    """`application` and `accidents` exist once the stacks are up."""

    application: Application
    accidents: Accidents

    def __init__(self, scenario: Scenario, sites: Sites, traffic: Traffic, log: Callable[[str], None]) -> None:
        self.scenario, self.sites, self.traffic, self.log = scenario, sites, traffic, log
        self.history: list[Event] = []
        self.backup = ""
        self.unfinished: list[tuple[str, list[str]]] = []
        """Commands that were interrupted, each with the lines that are left."""
        self._terminal = Terminal(sites, log)
        self._connected_for: tuple[tuple, set[str]] = (), set()

    @property
    def is_migrating(self) -> bool:
        """Whether the application may be locked out on purpose."""
        return any(is_migration(lines) for _, lines in self.unfinished)

    def record(self, event: Event) -> None:
        self.history.append(event)
        if not isinstance(event, Ran | Audited | Looked):
            values = {field.name: getattr(event, field.name) for field in fields(event) if field.name not in ("at", "until")}
            shown = (f"{name}={len(value) if isinstance(value, frozenset) else value}" for name, value in values.items())
            self.log(f"{type(event).__name__}: {', '.join(shown)}")

    def must_succeed(self, arguments: str) -> str:
        ran, output = self._terminal.type(f"redis-topologies {arguments}")
        if ran.code != ExitCode.OK:
            raise NotPlayed(f"`{ran.command}` ended with {ran.code}: {ran.text[-500:]}", ran)
        return output

    def make_backup(self) -> None:
        if self.scenario.settings["backups"] != "off":
            output = self.must_succeed(f"backup create --stack {self.sites.live.name} --no-digest --json")
            self.backup = json_object(output)["id"]

    def connect(self) -> None:
        """The application reads its settings once, and again only for a new site, password, or list of nodes to search.

        When nodes move to other hosts, their old addresses may still work, so one client is overlooked.
        """
        site = self.sites.live
        inventory = site.known.inventory
        searched = len(inventory.data_nodes) if inventory.topology == "replication" and not inventory.endpoints else 0
        needs = site.name, site.known.credentials.password("app"), searched
        places = {node.docker_host for node in inventory.nodes}
        if self.scenario.settings["traffic"] == "on" and (needs, places) != self._connected_for:
            ran, output = self._terminal.type(f"redis-topologies connection --stack {site.name} --json")
            if ran.code == ExitCode.OK:
                self.traffic.connect(json.loads(output), is_urgent=needs != self._connected_for[0])
                self._connected_for = needs, places
            elif not self._connected_for[0]:
                raise NotPlayed(f"`{ran.command}` ended with {ran.code}: {ran.text[-500:]}", ran)

    def type(self, line: str, row: FaultKind | None, interruption: Interruption | None = None, was_advised: bool = False) -> Ran:
        """`row` is that of `Command`."""
        command, inventory, at = shlex.split(line)[1], self.sites.live.known.inventory, self.traffic.now()
        chooses_a_copy = was_advised and gives_up_data(line) and not self._is_own(line)
        batches = self.application.batches() if chooses_a_copy else {}
        self.accidents.is_down |= command == "down"
        ran, _ = self._terminal.type(line, interruption)
        self.accidents.is_down &= (command, ran.code) != ("up", ExitCode.OK)
        for site in self.sites.all:
            site.refresh()
            if ran.code == ExitCode.OK and {"promote", site.name} <= set(shlex.split(line)):
                self.sites.live = site
        self.sites.follow_promotion()
        self.connect()
        self.record(ran := replace(ran, was_advised=was_advised, passed_over="" if ran.code else self._newer_copy(batches)))
        is_over = ran.code == ExitCode.OK and not ran.was_interrupted and command not in ("down", "migrate")
        pause = inf if row is None or ran.was_interrupted else allowances.pause_of(inventory, row)
        lost = inf if ran.gives_up_data else allowances.loss_of(inventory, "stop")
        self.record(Allowed(f"`{line}`", at, self.traffic.now() if is_over else Recovered, pause, lost))
        return ran

    def _is_own(self, line: str) -> bool:
        """Whether the user has run this line without advice, and so has chosen the data that it brings."""
        return any(isinstance(event, Ran) and event.command == line and not event.was_advised for event in self.history)

    def _newer_copy(self, before: dict) -> str:
        """A node that had all batches of keys that its shard's primary has now, and more. Of diverged copies, none is newer."""
        now = self.application.batches() if before else {}
        primaries = {node.name for node in self.sites.live.primaries()} if before else set()
        chosen = {node.shard: held for node, held in now.items() if node.name in primaries}
        return next((node.name for node, held in before.items() if held > chosen.get(node.shard, held)), "")

    def look(self, site: Site) -> tuple[Ran, str]:
        at = self.traffic.now()
        ran, output = self._terminal.type(f"redis-topologies status --stack {site.name} --json")
        self.record(ran)
        if site is self.sites.live and not self.is_migrating:
            self.record(Looked(at, self.traffic.now(), json_object(output).get("state", "")))
        return ran, output

    def status(self) -> Status:
        self.accidents.relieve()
        problems, kinds, advice = [], set(), []
        for site in sorted(self.sites.all, key=lambda site: site is not self.sites.live):
            writable = self.sites.writable()
            ran, output = self.look(site)
            if ran.code == ExitCode.OK:
                self.record(ReportedOk(site.name, min(writable, self.sites.writable())))
            else:
                found = json_object(output).get("problems") or [{"kind": ran.code, "nodes": [], "text": ran.text.strip()}]
                problems += [f"{site.name}: {problem['text']}" for problem in found]
                kinds |= {f"{site.name} {problem['kind']} {problem['nodes']}" for problem in found}
                advice += ran.advice
        self.log("\n".join(("status:" if problems else "status: ok", *problems, *(f"-> {one.command}" for one in advice))))
        return Status(tuple(problems), frozenset(kinds), tuple(advice))


def is_migration(lines: Sequence[str]) -> bool:
    return any(" migrate " in line for line in lines)
