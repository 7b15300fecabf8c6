"""The release suite raises every alert by a real cause."""

import ast
from collections.abc import Iterator

from tests.live.harness import ROOT
from topologies.drills.definition import catalogue
from topologies.monitoring.alerts import ALERTS

FOLDER = ROOT / "tests" / "live" / "monitoring"
PROOFS = {
    "test_every_alert_is_raised_by_its_fault": (
        "NodeDown ShardWithoutPrimary Failover ReplicaNotInSync ReplicationLag SlotsWithoutNode WritesRefused MemoryAlmostFull "
        "MemoryFillsUp KeysEvicted NotAsDeclared ConnectionsRejected PersistenceFails SlowConsumer"
    ),
    "test_the_alerts_of_a_stack_through_crashes_and_drills": (
        "NodeCrashed EndpointFull RestartLoop KeptFiles EndpointDown BackupProblem SentinelsWithoutQuorum"
    ),
    "test_what_status_reports_raises_an_alert": "StackProblem SplitBrain WritesPaused DataFilesMissing",
    "test_a_sync_that_never_ends_and_a_receiver_that_refuses_the_alert_are_reported": "FullSyncLoop AlertsUndelivered",
    "test_a_full_disk_a_missing_reporter_and_a_lost_host_are_reported": "DiskAlmostFull MetricsMissing HostDown",
    "test_a_leak_of_connections_hides_no_alert": "ConnectionsAlmostFull",
    "test_an_endless_script_is_reported_and_the_advice_ends_it": "ScriptBlocks",
    "test_a_changed_password_is_reported_and_up_sets_it_back": "MonitoringLockedOut",
    "test_an_unfinished_restore_is_reported_until_it_is_abandoned": "RestoreUnfinished",
    "test_a_primary_that_loads_for_long_is_reported": "PrimaryLoading",
    "test_an_expired_certificate_hides_no_alert": "CertificateExpired",
    "test_a_certificate_that_expires_soon_is_reported": "CertificateExpires",
    "test_a_person_hears_of_a_new_authority_months_before_and_can_finish_early": "AuthorityEnds",
    "test_a_standby_that_hears_nothing_from_its_source_is_reported": "StandbyLag",
}


def release_tests() -> Iterator[tuple[str, str]]:
    """The name of each test that is marked `release`, and the text of its file."""
    for file in (*FOLDER.glob("test_*.py"), FOLDER.with_name("packaging") / "test_years.py"):
        text = file.read_text()
        body = ast.parse(text).body
        of_module = [code for code in map(ast.unparse, body) if code.startswith("pytestmark")]
        for test in (node for node in body if isinstance(node, ast.FunctionDef)):
            if "pytest.mark.release" in " ".join([*of_module, *map(ast.unparse, test.decorator_list)]):
                yield test.name, text


def test_every_alert_has_a_proof() -> None:
    proven = [f"Redis{name}" for names in PROOFS.values() for name in names.split()]
    assert sorted(proven) == sorted(alert.name for alert in ALERTS)


def test_every_proof_is_in_the_release_suite_and_names_its_alerts() -> None:
    tests = dict(release_tests())
    missing = [
        (test, name) for test, names in PROOFS.items() for name in names.split() if f"Redis{name}" not in tests.get(test, "")
    ]
    assert missing == []


def test_every_drill_declares_its_alerts_even_if_there_are_none() -> None:
    assert [name for name, drill in catalogue().items() if "alerts" not in drill.model_fields_set] == []
