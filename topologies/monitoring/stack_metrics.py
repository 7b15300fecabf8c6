"""Metrics of stacks that no server reports: the disk under their volumes, the end of their authority, and operations."""

import json
from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress
from pathlib import Path
from typing import Any

from topologies.monitoring import image
from topologies.monitoring.disk_reporter import disk_metrics, disk_space
from topologies.monitoring.exposition import label_text


def stack_metrics(stacks: Mapping[str, Mapping[str, Any]]) -> str:
    """In the format of Prometheus, from the registrations of stacks by name.

    The container's own volume shows the disk, because Docker's volumes are all on the same one unless somebody has moved them.
    """
    return "".join(metrics(stacks, *disk_space(image.HOME), _operations()))


def metrics(
    stacks: Mapping[str, Mapping[str, Any]], free: int, size: int, operations: Iterable[Mapping[str, str]]
) -> Iterator[str]:
    """One line per series. Other machines report their disks themselves."""
    for stack, known in stacks.items():
        yield f"redis_stack_info{{{label_text({'stack': stack, **known.get('info', {})})}}} 1\n"
        if (notice := known.get(image.AUTHORITY_NOTICE)) is not None:
            yield f"redis_certificate_authority_notice_seconds{{{label_text({'stack': stack})}}} {notice}\n"
        if not known.get(image.ELSEWHERE):
            yield from disk_metrics({"stack": stack}, free, size)
    yield from sorted({f"redis_operation{{{label_text(labels)}}} 1\n" for labels in operations})


def _operations(folder: Path = image.OPERATIONS) -> Iterator[Mapping[str, str]]:
    for file in folder.glob("*"):
        with suppress(OSError, ValueError):  # it ended just now, or is being written
            yield json.loads(file.read_text())
