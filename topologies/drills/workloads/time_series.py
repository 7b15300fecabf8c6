"""Sensors send measurements, crash after a request, and send the last measurement again when they come back.

Events:
    add    subject: sensor, value: the measurement, which is also its time in milliseconds
    point  subject: sensor, value: a measurement that is stored at the end
"""

from collections import Counter
from collections.abc import Iterator
from typing import Any

from topologies.drills.workloads.judgement import EXAMPLES, Facts, Finding, at, limit, lost, unknown
from topologies.drills.workloads.player import FIRST_CUT_OFF, Crashed, Instance, Player, WorkloadSettings
from topologies.drills.workloads.workload import Workload
from topologies.recipes.request import Client, stream_entries
from topologies.recipes.time_series import Measurement, TimeSeries
from topologies.util.plural import plural

MILLISECOND = 1_000_000
CRASH_CYCLE = 15
END_OF_TIME = 1 << 52


class TimeSeriesPlayer(Player):
    cut_off_instances = 1

    def __init__(self, name: str, settings: WorkloadSettings) -> None:
        super().__init__(name, settings)
        self.last: dict[int, int] = {}

    def series(self, client: Client, sensor: int, tag: str) -> Any:
        return TimeSeries(client, tag, self.wait, prefix=f"{self.prefix}:{sensor}")

    def start_instance(self, instance: Instance) -> Any:
        return self.series(instance.client, instance.number, self.tags[instance.number % len(self.tags)])

    def step(self, instance: Instance) -> None:
        is_repeated = instance.steps % CRASH_CYCLE == 0 and instance.number in self.last
        moment = self.last[instance.number] if is_repeated else max(self.now() // MILLISECOND, 1)
        self.last[instance.number] = moment
        instance.until_acknowledged("add", str(instance.number), lambda: instance.state.add(moment, moment), moment)
        if instance.steps % CRASH_CYCLE == CRASH_CYCLE - 1:
            raise Crashed

    def read_back(self, instance: Instance) -> None:
        """Reads everything before it records anything, because it may run again after an error."""
        stored = [
            (sensor, measurement)
            for sensor in (*range(self.instances), *range(FIRST_CUT_OFF, FIRST_CUT_OFF + self.cut_off_instances))
            for tag in set(self.tags)  # sensors that are cut off use other tags
            for measurement in self.series(instance.client, sensor, tag).between(0, END_OF_TIME)
        ]
        for sensor, measurement in stored:
            instance.record("point", str(sensor), self.now(), int(measurement.value))


def judge(facts: Facts) -> Finding:
    """Is every acknowledged measurement stored, and stored once?"""
    acknowledged = {(event.subject, event.value): event.end for event in facts.acknowledged("add")}
    tried = {(event.subject, event.value) for event in facts.of("add")}
    stored = Counter((event.subject, event.value) for event in facts.of("point"))
    gone = {measurement: moment for measurement, moment in acknowledged.items() if not stored[measurement]}
    twice = sum(count - 1 for count in stored.values() if count > 1)
    never_sent = sum(measurement not in tried for measurement in stored)
    lost_text = f"{len(gone):,} of {plural(len(acknowledged), 'acknowledged measurement')} lost"
    if not acknowledged or not facts.of("point"):
        outcomes = [unknown("lost", "no measurement was acknowledged, or none could be read")]
    else:
        outcomes = [
            lost(facts, "lost", list(gone.values()), lost_text),
            limit("twice", 0, twice, f"{plural(twice, 'measurement')} stored twice"),
            limit("never sent", 0, never_sent, f"{plural(never_sent, 'measurement')} that nobody sent"),
        ]
    details = tuple(
        f"sensor {who}: {value}, acknowledged at {at(moment)}" for (who, value), moment in list(gone.items())[:EXAMPLES]
    )
    figures = {"measurements": len(acknowledged), "lost": len(gone), "twice": twice}
    return Finding(f"{lost_text}, {twice:,} stored twice", tuple(outcomes), figures, details, tuple(gone.values()))


class NaiveTimeSeries:
    """XADD with an id that the server chooses: what is sent twice is stored twice, and nothing ever expires."""

    def __init__(self, client: Client, name: str, prefix: str) -> None:
        self._client = client
        self._key = f"{prefix}:{{{name}}}"

    def add(self, at_ms: int, value: float) -> None:
        self._client.xadd(self._key, {"at": at_ms, "v": value})

    def between(self, first_ms: int, last_ms: int) -> Iterator[Measurement]:
        for _, fields in stream_entries(self._client, self._key):
            if first_ms <= int(fields["at"]) <= last_ms:
                yield Measurement(int(fields["at"]), float(fields["v"]))


class NaiveTimeSeriesPlayer(TimeSeriesPlayer):
    def series(self, client: Client, sensor: int, tag: str) -> Any:
        return NaiveTimeSeries(client, tag, f"{self.prefix}:{sensor}")


WORKLOADS = (
    Workload("time-series", "Time series with idempotent writes", TimeSeriesPlayer, judge),
    Workload("time-series-careless", "Time series by XADD", NaiveTimeSeriesPlayer, judge, naive_version_of="time-series"),
)
