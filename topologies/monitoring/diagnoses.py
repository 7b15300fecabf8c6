"""Diagnoses each stack with the code of `status`, and counts what its applications do. Each scrape is one examination.

It logs in as `monitor`, and has no Docker engine. `problem_alerts.py` says what that leaves to other evidence.
"""

import time
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, replace
from threading import Lock
from typing import Any

from topologies.health.diagnosing.diagnosis import Diagnosis, diagnose
from topologies.health.observing.facts import Facts
from topologies.health.observing.key_counts import with_missing_keys
from topologies.health.observing.observation import observe_fleet
from topologies.health.observing.trial_writes import PUBLISH_NOTHING, try_writes
from topologies.monitoring.exposition import label_text
from topologies.monitoring.problem_alerts import ALERTS_OF
from topologies.monitoring.programs import Stacks
from topologies.monitoring.targets import USER, as_reached, labels_of
from topologies.servers.application_use import (
    Totals,
    application_calls,
    command_totals,
    count_own_clients,
    replicated_commands,
    sentinel_calls,
)
from topologies.servers.node_connections import Fleet, Link
from topologies.servers.replies import info_fields, text
from topologies.stack.inventory import Access, Credentials, Inventory

COUNTING_SECONDS = 2.0
MOST_LISTED_CLIENTS = 1000
"""Listing more would delay the applications. The toolkit's own are then taken to be as many as before."""


class Diagnoses:
    """The examiners of all stacks. Several threads may use it."""

    def __init__(self) -> None:
        self._stacks: Stacks = {}
        self._examiners: dict[str, Examiner] = {}
        self._changing = Lock()

    def watch(self, stacks: Stacks) -> None:
        """Set the stacks. Those whose registration stays keep their connections."""
        with self._changing:
            for name in list(self._examiners):
                if stacks.get(name) != self._stacks[name]:
                    self._examiners.pop(name).close()
            self._stacks = stacks

    def metrics(self, stack: str) -> str:
        """Examine a stack. Raises OSError for an unknown one."""
        with self._changing:
            if stack not in self._stacks:
                raise OSError("no stack has this name")
            if stack not in self._examiners:  # not in `watch`: an inventory that is not understood must not end the agent
                self._examiners[stack] = Examiner(self._stacks[stack])
            examiner = self._examiners[stack]
        return examiner.examine()


@dataclass(frozen=True)
class _Reading:
    """The counters of one server. `at` is on the monotonic clock."""

    at: float
    totals: Totals
    is_primary: bool
    replicated: frozenset[str]
    clients: int
    own_clients: int


class Examiner:
    """Its connections stay open, because a server in trouble may accept no other."""

    def __init__(self, registration: Mapping[str, Any]) -> None:
        self._inventory = Inventory.model_validate(registration["inventory"])
        access = Access(inventory=self._inventory, credentials=Credentials.of({USER: registration["password"]}))
        self._fleet = Fleet(access, [as_reached(self._inventory, node) for node in self._inventory.nodes], user=USER)
        self._readings: dict[str, _Reading] = {}
        self._examining = Lock()

    def close(self) -> None:
        with self._examining:
            self._fleet.close()

    def examine(self) -> str:
        """Return Prometheus metrics. The scrape adds the label `stack`."""
        with self._examining:
            facts = self._gather()
            serving = [node.name for node in facts.observation.nodes if node.info and not node.loading]
            return "".join((*problem_metrics(diagnose(facts)), *self._application_metrics(serving)))

    def _gather(self) -> Facts:
        fleet = self._fleet
        observation = observe_fleet(fleet, self._inventory, reads_parameters=False)
        observation = with_missing_keys(fleet, observation, self._inventory, may_mark=False)
        refusals = try_writes(fleet, observation, PUBLISH_NOTHING)
        # An old connection shows the certificate of its time. `roles.py` reports the present one.
        nodes = tuple(replace(node, certificate=None) for node in observation.nodes)
        return Facts(self._inventory, replace(observation, nodes=nodes), refusals)

    def _application_metrics(self, names: list[str]) -> Iterator[str]:
        for name, reading in self._fleet.each(self._read, names, COUNTING_SECONDS).items():
            if not isinstance(reading, _Reading):
                continue
            earlier = self._readings.get(name)
            self._readings[name] = reading
            labels = labels_of(self._inventory, self._inventory.node(name))
            del labels["stack"]
            own = label_text(labels)
            yield f"redis_application_clients{{{own}}} {max(0, reading.clients - reading.own_clients)}\n"
            if earlier is None:
                continue
            seconds = reading.at - earlier.at
            ours = sentinel_calls(len(self._inventory.sentinels), seconds)
            replicated = earlier.replicated | reading.replicated
            calls = list(application_calls(earlier.totals, reading.totals, own=ours, replicated=replicated))
            yield f"redis_application_requests_per_second{{{own}}} {sum(count for _, count, _ in calls) / seconds}\n"
            yield f"redis_application_busy_ratio{{{own}}} {sum(took for _, _, took in calls) / seconds}\n"

    def _read(self, link: Link) -> _Reading:
        fields = info_fields(text(link.ask("INFO", "clients", "replication", "commandstats")))
        at = time.monotonic()
        totals = dict(command_totals(fields))
        clients = int(fields["connected_clients"])
        is_primary = fields["role"] == "master"
        earlier = self._readings.get(link.node.name)

        if is_primary:
            replicated = frozenset[str]()
        elif earlier and not earlier.is_primary and earlier.totals.keys() == totals.keys():
            replicated = earlier.replicated
        else:
            replicated = replicated_commands(link, totals)

        own_clients = earlier.own_clients if earlier else 0
        if clients <= MOST_LISTED_CLIENTS:
            own_clients = count_own_clients(link)
        return _Reading(at, totals, is_primary=is_primary, replicated=replicated, clients=clients, own_clients=own_clients)


def problem_metrics(diagnosis: Diagnosis) -> Iterator[str]:
    """A series for each kind of cause and each of its alerts, with the first sentence of that kind. Pure."""
    reasons = {cause.problems[0].kind: cause.problems[0].text for cause in reversed(diagnosis.causes)}
    for kind, reason in reasons.items():
        for alert in ALERTS_OF.get(kind, ()):
            labels = {"problem": kind.value, "alert": alert, "reason": reason}
            yield f"redis_stack_problem{{{label_text(labels)}}} 1\n"
