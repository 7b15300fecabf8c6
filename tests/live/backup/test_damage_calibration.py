"""Whatever keeps a restore from working is found by `backup verify` or `backup check`, and `prune` keeps the last sound backup.

DAMAGE_SEED chooses other files, and other pairs of damage to the backups and to the archive.
"""

import os
import random

import pytest

from tests.live.repository_damage import ARCHIVE, BACKUPS, DAMAGES, calibration

pytestmark = [pytest.mark.live, pytest.mark.full]

SEED = int(os.environ.get("DAMAGE_SEED", "1"))
PAIRS = list(zip(DAMAGES, random.Random(SEED).sample(DAMAGES, len(DAMAGES)), strict=True))  # noqa: S311 - a seed repeats it


@pytest.fixture(scope="module")
def prepared(tmp_path_factory, pytestconfig):
    with calibration(tmp_path_factory.mktemp("damage"), pytestconfig) as made:
        made.assert_green()
        yield made


@pytest.fixture
def sound(prepared):
    yield prepared
    prepared.undo()
    prepared.assert_green()


def test_without_damage_everything_is_restored(sound):
    truth = sound.play(SEED, {})
    assert truth.newest and truth.older and truth.moment


@pytest.mark.parametrize(("to_backups", "to_archive"), PAIRS, ids=lambda damage: "-".join(damage).replace(" ", "-"))
def test_what_a_restore_cannot_read_is_found(sound, to_backups, to_archive):
    sound.play(f"{SEED} {to_backups}", {BACKUPS: to_backups, ARCHIVE: to_archive})
