"""The verdicts of restores and verifications say what they did not compare."""

import pytest

from topologies.backup.restore.by_files import FileRestoreResult
from topologies.commands import _restore_output, backup, replay
from topologies.data.copy.copy_snapshots import CopyResult
from topologies.data.digest import Comparison

PARTLY = Comparison((), compared=7, left_out=1, certain=True, left_out_fields=2)
REHEARSED = {
    "id": "b", "method": "files", "keys": 8, "up_seconds": 1, "rto_seconds": 2, "digest_keys": 7, "digest_left_out_keys": 1,
    "digest_left_out_fields": 2,
}  # fmt: skip


@pytest.mark.parametrize(
    "show",
    [
        pytest.param(lambda: _restore_output.show(FileRestoreResult("b", "shop", {}, comparison=PARTLY)), id="by files"),
        pytest.param(lambda: replay.show(CopyResult(8, 80, 1, 2, 3, 4, PARTLY, resumed=False), "shop"), id="by copy"),
        pytest.param(lambda: print(backup.digest_outcome(PARTLY)), id="verify"),
        pytest.param(lambda: backup.show_rehearsal(REHEARSED, as_json=False), id="rehearse"),
    ],
)
def test_keys_and_fields_that_were_left_out_are_counted(show, capsys):
    show()
    assert "not compared: 1 key and 2 hash fields" in " ".join(capsys.readouterr().out.split())
