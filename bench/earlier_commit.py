"""Gets the files of an earlier commit, to measure it beside this checkout."""

import subprocess
from pathlib import Path

from bench.pulumi_stack import ROOT
from topologies.errors import UsageError


def export(commit: str, folder: Path, *paths: str) -> None:
    """Write the commit's files into the folder: all, or those under `paths`."""
    archive = subprocess.run(["git", "archive", commit, *paths], cwd=ROOT, capture_output=True, check=False)
    if archive.returncode:
        raise UsageError(f"this clone has no commit {commit}")
    subprocess.run(["tar", "--extract"], cwd=folder, input=archive.stdout, check=True)
