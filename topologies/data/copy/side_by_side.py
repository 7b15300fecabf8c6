"""Works on several snapshots at the same time."""

import threading
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor

from topologies.data.copy.stream import CopyProgress
from topologies.errors import ToolkitError, Undetermined

WIDTH = 4
"""Snapshots that are loaded, and copied, at the same time."""


def ignore(*_: object) -> None:
    """For callers that want no progress."""


def each[S, T](
    items: Sequence[S], do: Callable[[S, CopyProgress], T], watch: CopyProgress = ignore, width: int = WIDTH
) -> list[T]:
    """Do something with several items at the same time; the first failure ends the others at their next step."""
    stop, lock = threading.Event(), threading.Lock()

    def progress(keys: int, size: int) -> None:
        if stop.is_set():
            raise Undetermined("another one failed")
        with lock:
            watch(keys, size)

    def one(item: S) -> T:
        try:
            return do(item, progress)
        except BaseException:
            stop.set()
            raise

    with ThreadPoolExecutor(min(width, max(1, len(items))), thread_name_prefix="copy") as pool:
        jobs = [pool.submit(one, item) for item in items]
        try:
            return [job.result() for job in jobs]
        except BaseException as error:
            stop.set()
            pool.shutdown(cancel_futures=True)
            failures = [failure for job in jobs if job.done() and not job.cancelled() and (failure := job.exception())]
            first = next((f for f in failures if isinstance(f, ToolkitError) and not isinstance(f, Undetermined)), error)
            raise first from None
