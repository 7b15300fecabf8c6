"""A local backend keeps the last updates of our stacks, and everything of other projects."""

import pytest

from topologies.stack.pulumi_cli.history import KEPT_UPDATES
from topologies.stack.pulumi_cli.pulumi_stack import PulumiStack
from topologies.stack.pulumi_cli.workspace import Workspace

NAMES = {
    "history": ("shop-{}.history.json", "shop-{}.checkpoint.json", "shop-{}.history.json.attrs"),
    "backups": ("shop.{}.json",),
}


@pytest.mark.parametrize(("project", "kept"), [("redis-topologies", KEPT_UPDATES), ("own-program", 50)])
def test_an_update_deletes_the_oldest_files(tmp_path, monkeypatch, project, kept):
    def files(numbers):
        return {
            tmp_path / ".pulumi" / kind / project / "shop" / name.format(1_800_000_000 * 10**9 + number)
            for kind, names in NAMES.items()
            for name in names
            for number in numbers
        }

    other = tmp_path / ".pulumi" / "history" / project / "shop" / "notes.json"
    for file in (*files(range(50)), other):
        file.parent.mkdir(parents=True, exist_ok=True)
        file.touch()
    (tmp_path / "Pulumi.yaml").write_text(f"name: {project}")
    monkeypatch.setattr(Workspace, "run", lambda *_, **__: "")
    PulumiStack("shop", Workspace(tmp_path, {"PULUMI_BACKEND_URL": f"file://{tmp_path}"})).up()
    assert set(tmp_path.glob(".pulumi/*/*/*/*")) == {*files(range(50 - kept, 50)), other}
