"""The lock files and requirements of the examples."""

import json
import subprocess
from pathlib import Path

from tests.live.harness import ROOT
from tests.live.riding.place import OLDEST_NODE


def test_no_lock_file_names_the_registry_it_came_from() -> None:
    for lock in ("node/package-lock.json", "api/requirements.txt"):
        text = (ROOT / "examples" / lock).read_text()
        assert "resolved" not in text and "index-url" not in text
        assert "integrity" in text or "--hash=sha256:" in text


def test_a_node_js_that_is_too_old_is_told_and_nothing_is_installed(tmp_path: Path) -> None:
    for name, answer in (("node", "echo v18.20.4"), ("npm", "echo called >> $HOME/npm-was-called")):
        program = tmp_path / name
        program.write_text(f"#!/bin/sh\n{answer}\n")
        program.chmod(0o755)
    done = subprocess.run(
        ["bash", str(ROOT / "toolchain" / "steps" / "node.sh")],
        env={"HOME": str(tmp_path), "PATH": f"{tmp_path}:/usr/bin:/bin"},
        capture_output=True,
        text=True,
        timeout=60,
        check=False,
    )
    assert done.returncode == 69
    assert "Node.js is v18.20.4, the examples need 26 or newer" in done.stderr
    assert not (tmp_path / "npm-was-called").exists()


def test_the_oldest_node_js_is_the_same_everywhere() -> None:
    package = json.loads((ROOT / "examples" / "node" / "package.json").read_text())
    assert package["engines"]["node"] == f">={OLDEST_NODE}"
    assert f"\nOLDEST={OLDEST_NODE}\n" in (ROOT / "toolchain" / "steps" / "node.sh").read_text()
