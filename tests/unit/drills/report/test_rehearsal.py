"""The report of a rehearsal passes only the checks that have run."""

from xml.etree import ElementTree

import pytest

from topologies.backup.restore.rehearsal import RehearsalFailed
from topologies.drills.report.rehearsal import with_report
from topologies.errors import CheckFailed

BEGUN = {"id": "b", "stack": "shop", "topology": "cluster", "engine": "redis 8.8.0", "rto_limit_seconds": 5}
MEASURED = {"method": "files", "keys": 8, "up_seconds": 1, "rto_seconds": 2, "digest_keys": 8}
PASSED = BEGUN | MEASURED | {"digest_left_out_keys": 0, "digest_left_out_fields": 0}


def verdicts(folder):
    tests = ElementTree.parse(folder / "junit.xml").getroot()  # noqa: S314 - our own file
    return [test[0].tag if len(test) else "passed" for test in tests]


@pytest.mark.parametrize(("limit", "verdict"), [(5, "passed"), (None, "skipped")])
def test_the_time_passes_only_against_an_objective(tmp_path, limit, verdict):
    with_report(lambda: PASSED | {"rto_limit_seconds": limit}, tmp_path)
    assert verdicts(tmp_path) == ["passed", "passed", verdict]


def test_checks_after_a_failure_have_not_passed(tmp_path):
    def rehearse():
        raise RehearsalFailed(BEGUN | {"failed_check": "restore", "reason": "<b> differs"}, CheckFailed("it differs"))

    with pytest.raises(RehearsalFailed):
        with_report(rehearse, tmp_path)
    assert verdicts(tmp_path) == ["failure", "skipped", "skipped"]
    assert "&lt;b&gt; differs" in (tmp_path / "report.html").read_text()


def test_an_interrupt_leaves_no_earlier_pass(tmp_path):
    def rehearse():
        raise KeyboardInterrupt

    with_report(lambda: PASSED, tmp_path)
    with pytest.raises(KeyboardInterrupt):
        with_report(rehearse, tmp_path)
    assert not list(tmp_path.iterdir())
