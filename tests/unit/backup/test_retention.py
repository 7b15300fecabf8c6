"""Retention: whatever the policy, the newest backup and the last verified one stay, and pruning twice prunes nothing more."""

from dataclasses import replace
from datetime import UTC, datetime, timedelta
from zoneinfo import ZoneInfo

from hypothesis import given
from hypothesis import strategies as some

from tests.unit.backup.test_backup_parts import manifest
from topologies.backup.repository.catalogue import BackupEntry
from topologies.backup.repository.retention import decide_retention, last_verified
from topologies.spec.fields.backup import Retention

NOW = datetime(2026, 6, 30, 12, tzinfo=UTC)
ZONE = ZoneInfo("Europe/Berlin")


def entry(at: datetime, state: str = "complete", verified: bool = False) -> BackupEntry:
    identity = at.strftime("%Y%m%dT%H%M%S")
    return BackupEntry(identity, "shop", state, at, "m" if state != "unfinished" else None, (), NOW if verified else None)


ENTRIES = some.lists(
    some.builds(
        lambda minutes, state, verified: entry(NOW - timedelta(minutes=minutes), state, verified),
        some.integers(0, 60 * 24 * 400),
        some.sampled_from(["complete", "complete", "complete", "failed", "unfinished"]),
        some.booleans(),
    ),
    max_size=40,
    unique_by=lambda one: one.id,
)
COUNT = some.integers(0, 12)
POLICIES = some.builds(
    Retention,
    last=some.integers(1, 5),
    hourly=COUNT,
    daily=COUNT,
    weekly=COUNT,
    monthly=COUNT,
    window_hours=some.integers(0, 900),
)


@given(ENTRIES, POLICIES)
def test_the_newest_and_the_last_verified_backup_always_stay(entries: list[BackupEntry], policy: Retention) -> None:
    kept = {judged.entry.id for judged in decide_retention(entries, policy, ZONE, NOW) if judged.keep}
    complete = [one for one in entries if one.state == "complete"]
    if complete:
        assert max(complete, key=lambda one: one.at).id in kept
    proven = last_verified(entries)
    assert (proven is None) == (not any(one.verified for one in complete))
    assert proven is None or proven.id in kept


def test_a_backup_that_was_restored_lately_stays_because_an_interrupted_restore_needs_it_again() -> None:
    known = [entry(NOW - timedelta(minutes=minutes)) for minutes in (3, 2, 1)]
    policy = Retention(last=1, daily=0, weekly=0, monthly=0)

    def kept(*restored: str) -> list[str]:
        return [one.entry.id for one in decide_retention(known, policy, ZONE, NOW, restored=restored) if one.keep]

    assert kept() == [known[2].id]
    assert kept(known[0].id) == [known[0].id, known[2].id]


@given(ENTRIES, POLICIES)
def test_every_backup_is_judged_once_and_with_a_reason(entries: list[BackupEntry], policy: Retention) -> None:
    judged = decide_retention(entries, policy, ZONE, NOW)
    assert sorted(one.entry.id for one in judged) == sorted(one.id for one in entries)
    assert all(one.reasons for one in judged)


@given(ENTRIES, POLICIES)
def test_pruning_twice_prunes_nothing_more(entries: list[BackupEntry], policy: Retention) -> None:
    left = [one.entry for one in decide_retention(entries, policy, ZONE, NOW) if one.keep]
    assert [one for one in decide_retention(left, policy, ZONE, NOW) if not one.keep] == []


@given(ENTRIES, POLICIES, some.sampled_from(["last", "hourly", "daily", "weekly", "monthly", "window_hours"]))
def test_a_more_generous_policy_never_drops_what_a_meaner_one_keeps(
    entries: list[BackupEntry], policy: Retention, field: str
) -> None:
    generous = policy.model_copy(update={field: getattr(policy, field) + 3})
    kept = {one.entry.id for one in decide_retention(entries, policy, ZONE, NOW) if one.keep}
    assert kept <= {one.entry.id for one in decide_retention(entries, generous, ZONE, NOW) if one.keep}


@given(ENTRIES, some.integers(1, 900))
def test_any_moment_of_the_window_has_a_backup_before_it(entries: list[BackupEntry], hours: int) -> None:
    kept = [
        one.entry
        for one in decide_retention(entries, Retention(window_hours=hours), ZONE, NOW)
        if one.keep and one.entry.is_restorable
    ]
    since = NOW - timedelta(hours=hours)
    complete = [one for one in entries if one.state == "complete"]
    assert {one.id for one in complete if one.at >= since} <= {one.id for one in kept}
    if any(one.at < since for one in complete):
        assert any(one.at < since for one in kept)


@given(ENTRIES, POLICIES, some.data())
def test_damaged_backups_never_cost_a_good_one_its_place(
    entries: list[BackupEntry], policy: Retention, data: some.DataObject
) -> None:
    complete = [one.id for one in entries if one.is_restorable]
    damaged = data.draw(some.sets(some.sampled_from(complete)) if complete else some.just(set[str]()))
    good = [one for one in entries if one.id not in damaged]
    judged = decide_retention(entries, policy, ZONE, NOW, damaged)
    kept = {one.entry.id for one in judged if one.keep}
    assert {one.entry.id for one in decide_retention(good, policy, ZONE, NOW) if one.keep} == kept - damaged
    assert all(one.reasons for one in judged) and len(judged) == len(entries)
    left = [one.entry for one in judged if one.keep]
    assert [one for one in decide_retention(left, policy, ZONE, NOW, damaged) if not one.keep] == []


def test_a_damaged_backup_stays_until_a_newer_one_was_verified() -> None:
    damaged, later = entry(NOW - timedelta(hours=2)), entry(NOW - timedelta(hours=1))
    mean = Retention(last=1, daily=0, weekly=0, monthly=0)
    assert [one.keep for one in decide_retention([damaged, later], mean, ZONE, NOW, {damaged.id})] == [True, True]
    proven = replace(later, verified=NOW)
    assert [one.keep for one in decide_retention([damaged, proven], mean, ZONE, NOW, {damaged.id})] == [False, True]


def test_a_rehearsal_proves_nothing_about_a_backup_whose_verification_failed_later() -> None:
    old = entry(NOW - timedelta(days=3), verified=True)
    rotten = replace(entry(NOW - timedelta(days=2)), rehearsed=NOW - timedelta(days=1), refuted=NOW - timedelta(hours=1))
    assert rotten.is_refuted and last_verified([old, rotten]) == old
    mended = replace(rotten, rehearsed=NOW)
    assert not mended.is_refuted and last_verified([old, mended]) == mended


def test_days_are_those_of_the_stacks_time_zone() -> None:
    late, early = datetime(2026, 6, 29, 21, 59, tzinfo=UTC), datetime(2026, 6, 29, 22, 1, tzinfo=UTC)  # 23:59 and 00:01 in Berlin
    only_days = Retention(last=1, daily=2, weekly=0, monthly=0)
    assert [one.keep for one in decide_retention([entry(late), entry(early)], only_days, ZONE, NOW)] == [True, True]
    assert [one.keep for one in decide_retention([entry(late), entry(early)], only_days, UTC, NOW)] == [False, True]


def test_a_backup_made_after_the_clock_went_back_is_the_newest() -> None:
    before, after = entry(NOW), replace(entry(NOW - timedelta(hours=1)), id="20260630T120000.001Z")
    judged = decide_retention([before, after], Retention(last=1, daily=0, weekly=0, monthly=0), ZONE, NOW - timedelta(minutes=59))
    assert [(one.entry, one.keep) for one in judged] == [(before, False), (after, True)]


def test_of_attempts_that_all_failed_the_last_is_kept() -> None:
    attempts = [entry(NOW - timedelta(minutes=5 * number), "failed") for number in range(4)]
    assert [one.keep for one in decide_retention(attempts, Retention(), ZONE, NOW)] == [False, False, False, True]


def test_a_failed_attempt_is_shown_until_a_complete_backup_follows() -> None:
    failed, later = entry(NOW - timedelta(hours=2), "failed"), entry(NOW - timedelta(hours=1))
    assert decide_retention([failed], Retention(), ZONE, NOW)[0].keep
    assert [one.keep for one in decide_retention([failed, later], Retention(), ZONE, NOW)] == [False, True]


ONLY_THE_LAST = Retention(last=1, daily=0, weekly=0, monthly=0)


def kept_of(backups, now=NOW, is_scheduled=False):
    """`backups` are fields of manifests, an hour apart and the last one at NOW; returns the places of those that are kept."""
    known = [entry(NOW - timedelta(hours=hours)) for hours in reversed(range(len(backups)))]
    manifests = {}
    for made, fields in zip(known, backups, strict=True):
        manifests[made.id] = manifest((), id=made.id, began=made.at.timestamp(), **fields)
    decisions = decide_retention(known, ONLY_THE_LAST, ZONE, now, manifests=manifests, is_scheduled=is_scheduled)
    return [place for place, decision in enumerate(decisions) if decision.keep]


def test_the_last_backup_of_a_former_version_stays_for_thirty_days():
    backups = [{"version": version} for version in ("8.0.1", "8.0.2", "8.0.3", "8.8.0", "8.8.0")]
    assert kept_of(backups, NOW + timedelta(days=29)) == [2, 4]
    assert kept_of(backups, NOW + timedelta(days=30)) == [4]


def test_only_a_person_prunes_what_was_made_without_a_schedule():
    backups = [{"spec": {"backup": {"schedule": schedule}}} for schedule in (None, None, "0 3 * * *", "0 3 * * *")]
    assert kept_of(backups, is_scheduled=True) == [0, 1, 3]
    assert kept_of(backups) == [3]
