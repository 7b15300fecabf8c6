"""An export leaves all files or none, and never touches one of the user's."""

import hashlib

import pytest

from tests.unit.backup.test_backup_parts import manifest, record
from topologies.backup import export
from topologies.backup.job.protocol import Choose, Chunk
from topologies.errors import CheckFailed, InvalidInput, UsageError
from topologies.spec.engine_versions import oldest_readers, release

DATA = b"REDIS data"
STORED = {"bytes": len(DATA), "sha256": hashlib.sha256(DATA).hexdigest()}
BACKUP = manifest(tuple(record(shard).model_copy(update=STORED) for shard in (1, 2)), topology="standalone", shard_count=2)


@pytest.fixture
def export_to(monkeypatch):
    def run(folder, second=DATA, meanwhile=lambda: None):
        def job(_backups, request, _report, *, on_chunk=None, **_options):
            if isinstance(request, Choose):
                return BACKUP
            on_chunk(Chunk("shard-1.rdb", DATA))
            meanwhile()
            return on_chunk(Chunk("shard-2.rdb", second))

        monkeypatch.setattr(export, "run_job", job)
        return export.export_backup(None, "latest", folder, print, loads_data=False)

    return run


@pytest.mark.parametrize("second", [DATA[:-1], DATA.swapcase(), b""])
def test_a_file_that_differs_from_the_backup_leaves_no_file(export_to, tmp_path, second):
    with pytest.raises(CheckFailed, match=r"shard-2\.rdb .* Nothing was exported"):
        export_to(tmp_path, second)
    assert not list(tmp_path.iterdir())


def test_a_file_that_appears_meanwhile_is_kept(export_to, tmp_path):
    theirs = tmp_path / "shard-2.rdb"
    with pytest.raises(UsageError, match="overwrites no file"):
        export_to(tmp_path, meanwhile=lambda: theirs.write_text("mine"))
    assert (list(tmp_path.iterdir()), theirs.read_text()) == ([theirs], "mine")


def test_a_dangling_link_is_not_followed(export_to, tmp_path):
    (tmp_path / "shard-1.rdb").symlink_to(tmp_path / "elsewhere")
    with pytest.raises(UsageError, match="overwrites no file"):
        export_to(tmp_path)
    assert not (tmp_path / "elsewhere").exists()


def test_an_interrupt_leaves_no_file(export_to, tmp_path):
    def interrupt():
        raise KeyboardInterrupt

    with pytest.raises(KeyboardInterrupt):
        export_to(tmp_path, meanwhile=interrupt)
    assert not list(tmp_path.iterdir())


def test_a_file_is_no_folder(export_to, tmp_path):
    (tmp_path / "dump.rdb").touch()
    with pytest.raises(InvalidInput, match="cannot hold the files"):
        export_to(tmp_path / "dump.rdb")


@pytest.mark.parametrize(
    ("writer", "readers"),
    [("redis 7.0.15", ["redis 7.0", "valkey 7.2"]), ("redis 7.4.1", ["redis 7.4"]), ("valkey 9.1.0", ["valkey 9.1"])],
)
def test_the_versions_that_load_a_file(writer, readers):
    assert list(map(str, oldest_readers(release(*writer.split())))) == readers
