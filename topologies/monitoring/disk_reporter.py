"""Reports the size of the disk with Docker's volumes, and what is free. It runs on each host of a stack on several ones."""

import os
from collections.abc import Iterator
from pathlib import Path

from topologies.monitoring.exposition import label_text, metrics_server

PORT = 9100
VOLUME = Path("/disk")
"""An empty volume of its own. Docker's volumes are all on the same disk unless somebody has moved them."""


def main() -> None:
    metrics_server(("", PORT), lambda _: "".join(disk_metrics({}, *disk_space(VOLUME)))).serve_forever()


def disk_space(folder: Path) -> tuple[int, int]:
    """Free and total bytes of the file system with `folder`."""
    disk = os.statvfs(folder)
    return disk.f_bavail * disk.f_frsize, disk.f_blocks * disk.f_frsize


def disk_metrics(labels: dict[str, str], free: int, size: int) -> Iterator[str]:
    yield f"redis_disk_free_bytes{{{label_text(labels)}}} {free}\n"
    yield f"redis_disk_size_bytes{{{label_text(labels)}}} {size}\n"
