"""An owner changes flags once per second; all other instances decide by them.

Events:
    set  subject: flag, value: its version
    use  subject: flag, value: the version by which an instance decided; 0: unset
"""

import time
from typing import Any

import redis

from topologies.drills.workloads.judgement import EXAMPLES, Facts, Finding, at, limit, measured, staleness, unknown
from topologies.drills.workloads.player import Instance, Player, WorkloadSettings
from topologies.drills.workloads.workload import Workload
from topologies.recipes.feature_flags import FeatureFlags
from topologies.recipes.request import Client
from topologies.util.plural import plural

APPLICATIONS = 3
FLAG = "new-checkout"
REFRESH_SECONDS = 0.3
CHANGE_SECONDS = 1.0

SEEN_SECONDS = 1.5
"""Every instance sees a change within this time: a refresh every 0.3 s, and a timeout."""


class FlagsPlayer(Player):
    cut_off_instances = 0

    def __init__(self, name: str, settings: WorkloadSettings) -> None:
        super().__init__(name, settings)
        self.version = 1
        self.changed_at = 0.0
        self.acknowledged: dict[str, int] = {}

    def flags(self, client: Client, name: str) -> FeatureFlags:
        return FeatureFlags(client, name, {FLAG: "off"}, REFRESH_SECONDS, self.wait, self.prefix)

    def prepare(self, client: Client) -> None:
        for name in self.tags[:APPLICATIONS]:
            self.flags(client, name).publish(FLAG, "on", self.version)

    def start_instance(self, instance: Instance) -> Any:
        """An instance serves no request before it has read the flags once."""
        copies = {name: self.flags(instance.client, name) for name in self.tags[:APPLICATIONS]}
        for flags in copies.values() if instance.number else ():
            flags.refresh()
            if not flags.version(FLAG):
                raise redis.ConnectionError("the flags are not there yet")
        return copies

    def step(self, instance: Instance) -> None:
        if instance.number == 0:
            self.publish(instance)
            return
        for name, flags in instance.state.items():
            start = self.now()
            flags.refresh()
            instance.record("use", name, start, flags.version(FLAG))

    def publish(self, instance: Instance) -> None:
        """Publishes at every step, and records when a version was acknowledged first."""
        if time.monotonic() - self.changed_at > CHANGE_SECONDS:
            self.version, self.changed_at = self.version + 1, time.monotonic()
        for name, flags in instance.state.items():
            start = self.now()
            try:
                flags.publish(FLAG, "on", self.version)
            except redis.RedisError as error:
                instance.record_error("set", name, start, error, self.version)
                continue
            if self.acknowledged.get(name) != self.version:
                self.acknowledged[name] = self.version
                instance.record("set", name, start, self.version)


def judge(facts: Facts) -> Finding:
    """Was a flag ever unset, and how late did instances see a change?"""
    decisions = staleness(facts.of("use"), facts.acknowledged("set"))
    unset = [event for _, event in decisions if event.value == 0]
    disturbed = [facts.near_disturbance(event.start, SEEN_SECONDS) for _, event in decisions]
    normal = [
        (age, event) for (age, event), is_disturbed in zip(decisions, disturbed, strict=True) if event.value and not is_disturbed
    ]
    in_fault = [age for (age, event), is_disturbed in zip(decisions, disturbed, strict=True) if event.value and is_disturbed]
    late = [event for age, event in normal if age > SEEN_SECONDS]
    latest, latest_in_fault = max((age for age, _ in normal), default=0.0), max(in_fault, default=0.0)
    sentence = (
        f"{len(unset):,} of {plural(len(decisions), 'decision')} by an unset flag; changes seen after at most {latest:.2f} s"
        + (f", {latest_in_fault:.2f} s in a fault" if in_fault else "")
    )  # fmt: skip
    if not decisions or not facts.acknowledged("set"):
        outcomes = [unknown("unset", "nothing was decided, or no flag was ever set")]
    else:
        text = f"changes seen after at most {latest_in_fault:.2f} s in a fault"
        outcomes = [
            limit("unset", 0, len(unset), f"{plural(len(unset), 'decision')} by an unset flag"),
            limit("late", 0, len(late), f"{plural(len(late), 'decision')} by a flag older than {SEEN_SECONDS:g} s"),
            measured("late in a fault", round(latest_in_fault, 3), text),
        ]
    details = tuple(f"instance {event.actor} decided by an unset flag at {at(event.start)}" for event in unset[:EXAMPLES])
    figures = {
        "decisions": len(decisions), "unset": len(unset), "late": len(late), "latest_seconds": round(latest, 3),
        "latest_in_fault_seconds": round(latest_in_fault, 3),
    }  # fmt: skip
    return Finding(sentence, tuple(outcomes), figures, details, tuple(event.start for event in (*unset, *late)))


class NaiveFlags:
    """GET at every decision, and "off" without an answer: a failover switches every feature off."""

    def __init__(self, client: Client, name: str, prefix: str) -> None:
        self._client = client
        self._key = f"{prefix}:{{{name}}}"

    def refresh(self) -> None:
        """There is no copy."""

    def version(self, flag: str) -> int:
        try:
            return int(self._client.hget(self._key, f"{flag}:version") or 0)
        except redis.RedisError:
            return 0


class NaiveFlagsPlayer(FlagsPlayer):
    def start_instance(self, instance: Instance) -> Any:
        if instance.number == 0:
            return super().start_instance(instance)
        return {name: NaiveFlags(instance.client, name, self.prefix) for name in self.tags[:APPLICATIONS]}


WORKLOADS = (
    Workload("flags", "Feature flags with a copy per instance", FlagsPlayer, judge),
    Workload("flags-careless", "Feature flags by GET, off without an answer", NaiveFlagsPlayer, judge, naive_version_of="flags"),
)
