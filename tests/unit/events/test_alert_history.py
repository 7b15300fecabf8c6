"""Samples of ALERTS become episodes, across days and across copies."""

import json
from urllib.parse import parse_qs, urlsplit

from topologies.monitoring.alert_history import DAY_SECONDS, Episode, as_record, joined, read_episodes, saved_episodes
from topologies.util.event_record import parse_records

NOW = 100 * DAY_SECONDS


def prometheus(samples, asked):
    def ask(path):
        request = urlsplit(path)
        values = {name: found[0] for name, found in parse_qs(request.query).items()}
        if request.path.endswith("query_range"):
            ends = range(int(float(values["start"])), int(float(values["end"])) + 1, DAY_SECONDS)
            result = [{"values": [[end, "1"] for end in ends if any(end - DAY_SECONDS < at <= end for at in samples)]}]
        else:
            asked.append(end := float(values["time"]))
            found = [[at, "1"] for at in samples if end - DAY_SECONDS < at <= end]
            result = [{"metric": {"alertname": "Down", "node": "node-1", "shard": "1"}, "values": found}]
        return json.dumps({"data": {"result": result}})

    return ask


def test_only_days_with_an_alert_are_read_and_an_episode_may_span_two():
    midnight, asked = NOW - 9 * DAY_SECONDS, []
    samples = [midnight - 15, midnight, midnight + 15, midnight + 300, NOW - 20, NOW - 5]
    assert read_episodes(prometheus(samples, asked), "shop", NOW) == [
        Episode("Down", "node-1", midnight - 15, midnight + 15),
        Episode("Down", "node-1", midnight + 300, midnight + 300),
        Episode("Down", "node-1", NOW - 20, NOW - 5, ended=False),
    ]
    assert asked == [midnight, midnight + DAY_SECONDS, NOW]


def test_a_saved_copy_and_the_rest_of_its_episode_are_one():
    saved = saved_episodes(list(parse_records("node-1", as_record([Episode("Down", "", 10, 50, ended=False)], 60).line)))
    assert joined([*saved, *saved, Episode("Down", "", 40, 90), Episode("Full", "", 40, 90)]) == [
        Episode("Down", "", 10, 90),
        Episode("Full", "", 40, 90),
    ]
