"""Configuration files reach their volume, and Pulumi's state keeps only their digest."""

from typing import Any

import pytest

from topologies.providers import FilesProvider


def test_files_are_copied_although_the_state_does_not_have_them(monkeypatch: pytest.MonkeyPatch) -> None:
    copied: list[dict[str, str]] = []
    monkeypatch.setattr("topologies.providers.copy_to_volume", lambda _stack, _volume, _image, files, _host: copied.append(files))
    place = {"stack": "shop", "volume": "redis-shop-config", "image": "sha256:1", "carrier": "c1"}

    def checked(digest: str, text: str, olds: dict[str, Any]) -> dict[str, Any]:
        kept = FilesProvider().check(olds, {**place, "digest": digest, "files": {"data/users.acl": text}}).inputs
        assert text not in str(kept)
        return kept

    first = FilesProvider().create(checked("d1", "a secret", {})).outs or {}
    changed = checked("d2", "another secret", first)
    assert FilesProvider().diff("files", first, changed).changes
    second = FilesProvider().update("files", first, changed).outs or {}
    assert not FilesProvider().diff("files", second, checked("d2", "another secret", second)).changes
    assert copied == [{"data/users.acl": "a secret"}, {"data/users.acl": "another secret"}]
