"""A file is replaced completely or not at all."""

import pytest

from topologies.util.drafts import replacing, write_whole


def test_a_reader_sees_the_old_file_until_the_new_one_is_complete(tmp_path):
    file = tmp_path / "file"
    write_whole(file, "old")
    with replacing(file, mode=0o600) as draft:
        draft.write(b"new")
        draft.flush()
        assert file.read_text() == "old"
    assert (file.read_text(), file.stat().st_mode & 0o777) == ("new", 0o600)
    assert [*tmp_path.iterdir()] == [file]


def test_an_error_leaves_the_old_file_and_no_draft(tmp_path):
    file = tmp_path / "file"
    write_whole(file, "old")
    with pytest.raises(KeyboardInterrupt), replacing(file) as draft:
        draft.write(b"half")
        raise KeyboardInterrupt
    assert file.read_text() == "old"
    assert [*tmp_path.iterdir()] == [file]
