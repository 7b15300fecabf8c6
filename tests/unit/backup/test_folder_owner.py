"""Which files the owner of a repository's folder gets."""

import os
from pathlib import Path
from types import SimpleNamespace

from topologies.backup.repository.folder_owner import give_to_owner


def test_only_the_repository_is_handed_over_and_no_link_is_followed(tmp_path, monkeypatch):
    for name in ("config", "data/ab/pack", "point-in-time/keys/key", "notes.txt", "other/password"):
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).touch()
    (tmp_path / "locks").symlink_to(tmp_path / "other")
    given, user = {}, os.geteuid() + 1
    with monkeypatch.context() as patch:
        patch.setattr(os, "chown", lambda name, uid, gid, **how: given.update({name: (uid, gid, how["follow_symlinks"])}))
        give_to_owner(tmp_path)
        assert not given
        patch.setattr(Path, "stat", lambda _: SimpleNamespace(st_uid=user, st_gid=7))
        give_to_owner(tmp_path)
    assert given == dict.fromkeys(("config", "data", "ab", "pack", "point-in-time", "keys", "key", "locks"), (user, 7, False))
