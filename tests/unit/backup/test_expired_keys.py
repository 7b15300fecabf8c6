"""A restore warns if most keys of a backup have expired."""

import pytest

from tests.unit.backup.test_backup_parts import manifest, record
from topologies.backup.job.expiry_sample import NO_EXPIRY, expiry_steps
from topologies.backup.restore.expired_keys import expiry_warning
from topologies.data.digest import NEVER, Digest, Part


def warning(now, digest=None, **shard):
    made = manifest((record(1).model_copy(update={"keys": 1000, **shard}),), digest=digest)
    return expiry_warning(made, made.shards, now)


@pytest.mark.parametrize(("now", "said"), [(99, ""), (100, ""), (200, "about 900 of the 1,000 keys")])
def test_a_sample_of_expiries_tells_when_most_keys_are_gone(now, said):
    steps = expiry_steps([NO_EXPIRY] * 20 + [200] * 80 + [100] * 100)
    found = warning(now, expiries=steps)
    assert said in found and bool(found) == bool(said)


def test_keys_without_an_expiry_have_no_steps():
    assert expiry_steps([NO_EXPIRY] * 200) == expiry_steps([]) == ()


def test_a_backup_of_an_earlier_release_is_judged_by_its_digest():
    parts = {NEVER: Part(100, 1), "B": Part(900, 1)}
    digest = {"shards": {"1": Digest((100_000, 200_000), parts).to_data()}}
    assert warning(150, digest) == ""
    assert "about 900 of the 1,000 keys" in warning(200, digest)
