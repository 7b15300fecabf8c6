"""A drill passes on an intact stack, and finds a seeded loss. Its objectives here set no limit on refused writes."""

from tests.drills.drilling import answers, journal_of, run_drill
from tests.live.ledger import SURVIVES_KILL
from tests.smoke.checks import assert_verified
from topologies.drills.judge.verdict import Verdict
from topologies.errors import ExitCode

TOPOLOGY = "standalone"
SETTINGS = SURVIVES_KILL
DRILL = ("--no-up", "--rate", "100", "--clients", "2")
DETACH_LOG = 'for log in /data/appendonlydir/*.incr.aof; do cp -p "$log" /data/copy && mv /data/copy "$log"; done'
"""The server goes on writing to a file that has no name any more, and reports no error."""


def test_it_verifies(stack):
    assert_verified(stack)


def test_a_crash_loses_nothing_and_the_drill_says_so(stack, tmp_path):
    journal = journal_of(run_drill(stack, "crash-restart", tmp_path, *DRILL).ok(), tmp_path)
    assert journal.result == "met"
    assert answers(journal)["check lost"][0] is Verdict.TRUE
    assert sum(window.acknowledged for window in journal.repetitions[0].windows) > 0


def test_the_drill_finds_writes_that_never_reached_the_disk(stack, tmp_path):
    assert stack.container("node-1").exec_run(["sh", "-ec", DETACH_LOG]).exit_code == 0
    result = run_drill(stack, "crash-restart", tmp_path, *DRILL).failed(ExitCode.MISSED)
    assert answers(journal_of(result, tmp_path))["lost"][0] is Verdict.FALSE
