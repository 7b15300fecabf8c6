"""A sample of tests/live/backup/test_damage_calibration.py: the newest backup loses its data, and the archive its segments."""

from tests.live.repository_damage import ARCHIVE, BACKUPS, Truth, calibration


def test_damage_is_found_and_the_last_sound_backup_stays(tmp_path, pytestconfig):
    with calibration(tmp_path, pytestconfig) as sound:
        sound.assert_green()
        truth = sound.play(1, {BACKUPS: ("data", "an older folder"), ARCHIVE: ("snapshots", "an older folder")})
    assert truth == Truth(newest=False, older=True, moment=False)
