"""A backup that was made while the data was gone replaces no good one, neither as `latest` nor in the retention."""

from datetime import UTC, datetime

import pytest

from tests.unit.backup.test_backup_parts import CLUSTER_SLOTS, manifest, record
from tests.unit.backup.test_damaged_backups import DATA, WHOLE, Disk, Fake
from topologies.backup.agent.health import judge
from topologies.backup.job import creation
from topologies.backup.job.create import store_manifest
from topologies.backup.job.job_context import JobContext
from topologies.backup.job.protocol import Accept, Check, JobSetup, Prune
from topologies.backup.repository import checks, pruning, verification
from topologies.backup.repository.home import BackupHome
from topologies.backup.repository.suspect_backups import shrinkage
from topologies.errors import InvalidInput, Unreachable
from topologies.util.byte_sizes import MIB

ONLY_THE_LAST = {"last": 1, "daily": 0, "weekly": 0, "monthly": 0}


def sized(*keys, size=100, slots=CLUSTER_SLOTS):
    shards = (record(at + 1, slots[at]).model_copy(update={"keys": count, "bytes": size}) for at, count in enumerate(keys))
    return manifest(tuple(shards))


@pytest.mark.parametrize(
    ("old", "new", "said"),
    [
        (sized(1), sized(0), "it has 0 keys, down from 1 "),
        (sized(1000), sized(499), "it has 499 keys, down from 1,000 "),
        (sized(100, 100, 100), sized(120, 0, 120), "shard 2 has 0 keys"),
        (sized(3, size=50 * MIB), sized(2), "down from 50"),
    ],
)
def test_a_sudden_loss_is_named_unless_the_check_is_off(old, new, said):
    assert said in shrinkage(new, old, 50)
    assert not shrinkage(new, old, 100)


@pytest.mark.parametrize(
    ("old", "new"),
    [
        (sized(0), sized(0)),
        (sized(1000), sized(500)),
        (sized(8), sized(1)),
        (sized(900, slots=[((0, 16383),)]), sized(300, 300, 300)),
    ],
    ids=["always empty", "half", "tiny", "resharded"],
)
def test_ordinary_changes_are_not_suspect(old, new):
    assert not shrinkage(new, old, 50)


class WritableRepository(Fake):
    def store_text(self, name, text, tags):
        return super().store_text(f"{name[0]}-{tags['set']}", text, tags)


class Machine(JobContext):
    """The real job, with snapshots of a given size in place of those of servers."""

    def __init__(self, owner, disk, folder, monkeypatch):
        settings = {"retention": ONLY_THE_LAST, "schedule": "never"}
        setup = JobSetup.model_validate({"stack": "shop", "stack_owner": owner, "settings": settings})
        super().__init__(setup, BackupHome(folder / owner), lambda _: None)
        self.home.store_secret("password", "the password")
        self.repository, self.disk, self.monkeypatch = WritableRepository(disk), disk, monkeypatch

    def back_up(self, keys):
        name = f"{len(self.disk.tags):04}"
        shard = WHOLE.model_copy(update={"snapshot": f"s-{name}", "keys": keys})
        made = manifest((shard,), id=name, topology="standalone", shard_count=1)

        def create(*arguments, **_):
            judged = made.model_copy(update={"suspicion": arguments[-1](made)})
            self.disk.add(shard.snapshot, DATA, set=name, kind="shard")
            store_manifest(self.repository, judged, self.owner)
            return judged

        self.monkeypatch.setattr(creation, "create_with_retry", create)
        self.monkeypatch.setattr(creation, "leave_processors_to_servers", lambda: None)
        return creation._create(self, None, None).id

    def kept(self):
        return [decision.id for decision in pruning.prune(self, Prune(dry_run=True)) if decision.keep]

    def problems(self):
        return " ".join(judge(self.settings, self.home.status(), {}, {}, datetime.now(UTC), "shop").problems)


@pytest.fixture
def machine(tmp_path, monkeypatch):
    disk = Disk()
    return lambda owner="ours": Machine(owner, disk, tmp_path, monkeypatch)


def test_empty_backups_displace_no_good_one_and_do_not_pile_up(machine):
    job = machine()
    good, *_, empty = map(job.back_up, (1000, 0, 0, 3))
    assert job.kept() == [good, empty]
    assert f"backup accept {empty}" in job.problems()
    assert not next(check for check in checks.check(job, Check(read_data=False)) if check.name == "newest").ok
    with pytest.raises(InvalidInput, match=f"3 keys, down from 1,000.*--backup {good}"):
        job.find("latest")
    assert job.found(empty, to_restore=True).keys == 3


def test_a_new_machine_is_compared_with_the_one_that_it_replaces(machine):
    good, new = machine("lost").back_up(1000), machine("new")
    new.back_up(0)
    with pytest.raises(InvalidInput, match=f"--backup {good}"):
        new.find("latest")
    restored = new.back_up(1000)
    assert (new.find("latest").id, new.kept(), new.problems()) == (restored, [restored], "")


def test_an_accepted_backup_is_the_measure_for_its_own_machine_only(machine):
    production, trial = machine("production"), machine("trial")
    production.back_up(1000)
    small = verification.accept(trial, Accept(trial.back_up(20)))
    assert (trial.find("latest").id, trial.problems()) == (small, "")
    assert not trial.find(trial.back_up(20)).is_suspect
    assert production.find(production.back_up(20)).is_suspect


def test_data_that_shrinks_slowly_is_not_suspect(machine):
    job = machine()
    *_, last = map(job.back_up, (1000, 600, 400, 250))
    assert job.kept() == [last]


def test_empty_backups_of_an_earlier_release_are_suspect_too(machine):
    job = machine()
    good, *_ = map(job.back_up, (1000, 0, 0))
    for tags in job.disk.tags.values():
        tags.pop("suspect", None)
    with pytest.raises(InvalidInput, match=f"--backup {good}"):
        job.find("latest")
    empty = job.back_up(0)
    assert job.kept() == [good, empty]


def test_a_damaged_manifest_is_passed_over(machine):
    job = machine()
    good, damaged = map(job.back_up, (1000, 1000))
    del job.disk.files[f"m-{damaged}"]
    job.back_up(0)
    assert f"in backup {good}" in job.problems()


def test_a_backup_that_cannot_be_compared_is_made_but_not_trusted(machine, monkeypatch):
    def away(*_):
        raise Unreachable("timeout")

    job = machine()
    job.back_up(1000)
    monkeypatch.setattr(job.repository, "read", away)
    assert job.find(job.back_up(1000)).is_suspect
    assert "could not be compared" in job.problems()
