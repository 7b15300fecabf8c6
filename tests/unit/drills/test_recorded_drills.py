"""Recorded histories of real drills get the same verdicts and figures as when they were recorded.

`recorded/` has a compressed history per drill, the inventory of each stack, and `verdicts.json`. To record a drill again,
copy its `history.jsonl` there and run this file as a program, which writes the verdicts.
"""

import gzip
import json
from pathlib import Path
from typing import Any

import pytest

from topologies.drills.definition import find
from topologies.drills.events import Fault, Record
from topologies.drills.history import parse
from topologies.drills.judge.evaluate import Repetition, judge_history
from topologies.drills.judge.verdict import Verdict
from topologies.drills.load.load_plan import Load
from topologies.drills.runner import DrillRequest, criteria_of
from topologies.stack.inventory import Inventory

FOLDER = Path(__file__).with_name("recorded")
VERDICTS = FOLDER / "verdicts.json"
HISTORIES = sorted(path.name.removesuffix(".jsonl.gz") for path in FOLDER.glob("*.jsonl.gz"))


def judge(name: str, *more: Record) -> Repetition:
    """Judge the history TOPOLOGY-DRILL, with `more` before its last record."""
    topology, _, drill = name.partition("-")
    inventory = Inventory.model_validate_json((FOLDER / f"{topology}.json").read_text())
    request = DrillRequest(find(drill).on_topology(inventory.topology), Path(), check_roles=False)
    with gzip.open(FOLDER / f"{name}.jsonl.gz") as lines:
        records = list(parse(lines))
    records[-1:-1] = more
    (repetition,) = judge_history(lambda: records, criteria_of(request, Load(), inventory))
    return repetition


def answers(repetition: Repetition) -> dict[str, Any]:
    """Verdicts and figures, without any text."""
    return {
        "verdict": repetition.verdict,
        "checks": {check.name: [check.verdict, dict(check.figures)] for check in repetition.checks},
        "objectives": {one.name: [one.verdict, one.limit_seconds, one.measured] for one in repetition.outcomes},
        "outages": [[window.shard, window.side, *window.outages] for window in repetition.windows],
    }


@pytest.mark.parametrize("name", HISTORIES)
def test_a_recorded_drill_gets_the_same_answers(name: str) -> None:
    assert json.loads(json.dumps(answers(judge(name)))) == json.loads(VERDICTS.read_text())[name]


@pytest.mark.parametrize(
    ("name", "is_by_slot"), [("lose-everything", True), ("corrupt-backup", True), ("isolate-primary", False)]
)
def test_two_primaries_are_looked_for_by_slot_where_a_restore_may_share_slots_out_anew(name: str, is_by_slot: bool) -> None:
    inventory = Inventory.model_validate_json((FOLDER / "cluster.json").read_text())
    assert criteria_of(DrillRequest(find(name), Path()), Load(), inventory).slots_move is is_by_slot


def test_a_stack_that_stays_unhealthy_fails_a_drill_in_which_clients_noticed_nothing_of_that() -> None:
    unhealthy = Fault(1, 1, "kill", "crash", "unhealthy", (), (), "node-2-2 is closed to applications")
    assert judge("cluster-crash-primary").verdict is Verdict.TRUE
    assert judge("cluster-crash-primary", unhealthy).verdict is Verdict.FALSE


if __name__ == "__main__":
    found = {name: answers(judge(name)) for name in HISTORIES}
    VERDICTS.write_text(json.dumps(found, indent=1) + "\n")
