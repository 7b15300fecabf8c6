"""What the nodes have noted becomes events with a cause, and with a verdict on each change of primary."""

import pytest

from tests.unit.observations import inventory_of
from topologies.events.crash_reports import cause_in
from topologies.events.event import Kind
from topologies.events.incidents import describe_incidents
from topologies.events.node_events import node_events
from topologies.events.timeline import erased_slow_logs
from topologies.util.event_record import Record, parse_records

INVENTORY = inventory_of("sentinel", replicas=2)
OLD = INVENTORY.data_nodes[0].address
LOGGED = "7:M 08 Jan 2027 02:10:00.123 # "


def record(at, kind, node="node-1", **fields):
    return Record(at, kind, node, fields)


def promoted(departure="failed", former=OLD):
    return record(100, "promoted", "node-2", former=former, history="h", departure=departure)


def texts(*records):
    return [event.text for event in node_events(sorted(records, key=lambda noted: noted.at), INVENTORY)]


def test_a_torn_record_costs_no_other():
    text = '{"at":1,"kind":"started"}\n{"at":2,"ki{"at":3,"kind":"stopped"}\n\0\0\n'
    text += '{"at":1e99,"kind":"x"}\n{"at":null,"kind":"x"}\n{"at":4'
    assert [(found.at, found.kind) for found in parse_records("node-1", text)] == [(1, "started"), (3, "stopped")]


@pytest.mark.parametrize(
    ("fields", "text"),
    [
        ({"status": "139"}, "node-1 crashed: signal 11 (SIGSEGV)"),
        ({"status": "137", "memory_limit": ""}, "node-1 crashed: signal 9 (SIGKILL)"),
        ({"status": "137", "memory_limit": str(2**28)}, "node-1 crashed: out of memory (OOM kill at 256.0 MiB)"),
        ({"status": "137", "memory_limit": "max"}, "node-1 crashed: out of memory (OOM kill)"),
        ({"status": "1"}, "node-1 crashed: exit code 1"),
        ({"status": "0"}, "node-1 stopped: a client sent SHUTDOWN"),
    ],
)
def test_the_cause_of_an_end(fields, text):
    assert texts(record(5, "crashed", **fields)) == [text]


@pytest.mark.parametrize(
    ("log", "cause"),
    [
        (f"{LOGGED}==> client->argv[1] = \"key\"\n{LOGGED}==> db.c:12 'de != NULL' is not true",
         "assertion 'de != NULL' failed at db.c:12"),
        (f"{LOGGED}Guru Meditation: Duplicated key secret #rdb.c:7\n", "panic at rdb.c:7"),
        (f"{LOGGED}Out Of Memory allocating 99 bytes!\n{LOGGED}Guru Meditation: x #server.c:7",
         "out of memory, allocating 99 bytes"),
        ("argv[1]: '\"==> a.c:1 'secret' is not true\"'", ""),
    ],
)  # fmt: skip
def test_a_crash_report_gives_its_place_and_no_data(log, cause):
    assert cause_in(log) == cause


PLANNED, UNPLANNED = "planned switchover node-1 -> node-2, ", "unplanned failover node-1 -> node-2, "
CHANGES = {
    "a switchover": ([promoted("stepped_down")], PLANNED + "no writes lost"),
    "a stop": ([promoted("handed_over")], PLANNED + "no writes lost"),
    "a stop under an earlier release": ([promoted(), record(99.5, "stopped", status="0")], PLANNED + "no writes lost"),
    "a stop without a handover": ([record(95, "stopped", status="0"), promoted()], UNPLANNED + "writes may be lost"),
    "SHUTDOWN": ([record(99.5, "crashed", status="0"), promoted()], UNPLANNED + "writes may be lost"),
    "a node that has left since": ([promoted(former="10.0.0.99")], "unplanned failover 10.0.0.99 -> node-2, writes may be lost"),
    "replaced while alive": ([promoted("stepped_down"), record(102, "deposed")], UNPLANNED + "writes may be lost"),
    "a quick restart": ([record(99, "crashed", status="137"), promoted("stepped_down")], UNPLANNED + "writes may be lost"),
    "the log is covered": ([promoted(), record(120, "covered", history="h")], UNPLANNED + "no lost writes found"),
    "a replica is covered": ([promoted(), record(120, "covered", "node-3", history="h")], UNPLANNED + "writes may be lost"),
    "another history": ([promoted(), record(120, "covered", history="other")], UNPLANNED + "writes may be lost"),
    "doubt": (
        [promoted(), record(110, "covered", history="h"), record(120, "unknown", history="h")],
        UNPLANNED + "writes may be lost",
    ),
    "a replica had more": (
        [promoted("stepped_down"), record(120, "lacking", "node-3", history="h", bytes="70")],
        PLANNED + "70 B of writes lost",
    ),
    "another subnet": ([promoted("stepped_down", f"10.1.1.{OLD.rpartition('.')[2]}")], PLANNED + "no writes lost"),
}


@pytest.mark.parametrize("case", CHANGES)
def test_a_change_of_primary(case):
    records, text = CHANGES[case]
    assert text in texts(*records)


def test_a_kill_stands_at_the_last_sign_of_life_but_never_before_its_start():
    records = [
        record(10.5, "started"),
        record(90, "killed", seen_at="10"),
        record(91, "started"),
        record(200, "killed", seen_at="150"),
    ]
    assert [event.at for event in node_events(records, None) if event.kind is Kind.CRASH] == [10.5, 150]


@pytest.mark.parametrize(("since", "until", "erased"), [(0, 5, {}), (15, 18, {"node-1": 20}), (21, 40, {})])
def test_a_slow_log_counts_as_erased_if_its_run_overlaps_the_time(since, until, erased):
    events = node_events([record(10, "started"), record(20, "stopped", status="0"), record(30, "started")], None)
    assert erased_slow_logs(events, ["node-1"], since, until) == erased


def test_the_line_of_status():
    incidents = node_events([record(1, "killed"), record(99, "crashed", status="139"), promoted()], INVENTORY)
    line = "2 crashes and 1 unplanned failover in the last 24 h; see `events`"
    assert describe_incidents(incidents, "events") == (line,)
    assert describe_incidents([], "events") == ()


def test_the_first_primary_of_a_new_stack_is_no_change():
    assert texts(record(99, "started"), promoted("", "nobody")) == ["node-1 started"]
    assert "node-2 became primary; it had followed no node" in texts(record(50, "killed"), promoted("", "nobody"))
    assert texts(promoted("", "site")) == ["node-2 became primary; it had followed the other site"]


def test_the_kills_of_a_restore_are_no_crashes():
    during = [record(1, "started", "sentinel-1"), record(50, "killed", is_restore="yes"), record(60, "killed", "sentinel-1")]
    later = [record(61, "started", "sentinel-1"), record(90, "killed", "sentinel-1")]
    kinds = [event.kind for event in node_events([*during, *later], None)]
    assert kinds == [Kind.START, Kind.STOP, Kind.STOP, Kind.START, Kind.CRASH]
