"""Archives from containers are unpacked into their folder, and nowhere else."""

import io
import tarfile

import pytest

from topologies.docker.containers.unpack import unpack_files


def archive_of(*entries):
    packed = io.BytesIO()
    with tarfile.open(fileobj=packed, mode="w") as archive:
        for name, kind, content in entries:
            entry = tarfile.TarInfo(name)
            entry.type, entry.mtime = kind, 1000
            entry.size, entry.linkname = (len(content), "") if kind == tarfile.REGTYPE else (0, content)
            archive.addfile(entry, io.BytesIO(content.encode()))
    return tarfile.open(fileobj=io.BytesIO(packed.getvalue()))


def test_files_keep_their_content_and_time_and_hard_links_become_copies(tmp_path):
    entries = [("kept/log/1.aof", tarfile.REGTYPE, "SET"), ("kept/same", tarfile.LNKTYPE, "kept/log/1.aof")]
    unpack_files(archive_of(("kept/empty", tarfile.DIRTYPE, ""), *entries), tmp_path)
    assert [((tmp_path / name).read_text(), (tmp_path / name).stat().st_mtime) for name, *_ in entries] == [("SET", 1000)] * 2
    assert (tmp_path / "kept/empty").is_dir()


@pytest.mark.parametrize(
    ("name", "kind"), [("../beside", tarfile.REGTYPE), ("{above}/beside", tarfile.REGTYPE), ("link", tarfile.SYMTYPE)]
)
def test_nothing_is_written_outside_the_folder(name, kind, tmp_path):
    (folder := tmp_path / "folder").mkdir()
    with pytest.raises(tarfile.ExtractError):
        unpack_files(archive_of((name.format(above=tmp_path), kind, "..")), folder)
    assert list(tmp_path.rglob("*")) == [folder]
