"""Reads the snapshots of a backup out of the repository, several at a time. Runs in a backup job."""

import threading
import time
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor, as_completed

from topologies.backup.job.job_context import JobContext
from topologies.backup.job.protocol import Chunk, Transfer, WantedFile
from topologies.util.byte_sizes import format_bytes

WIDTH = 4
"""Files that are read at the same time."""
PROGRESS_SECONDS = 1.0


def read_files(job: JobContext, wanted: Sequence[WantedFile], write: Callable[[Chunk], None]) -> None:
    """Pass the files to `write`, each from its own thread. The first failure ends the others, and is raised."""
    stopping = threading.Event()

    def read(file: WantedFile) -> None:
        began = reported = time.monotonic()
        size = 0
        for data in job.repository.read(file.snapshot, file.file):
            if stopping.is_set():
                return
            write(Chunk(file.node, data))
            size += len(data)
            if time.monotonic() - reported > PROGRESS_SECONDS:
                reported = time.monotonic()
                job.watch(Transfer(file.node, size, file.bytes))
        job.report(f"{file.node}: {format_bytes(size)} in {time.monotonic() - began:.1f} s")

    pool = ThreadPoolExecutor(WIDTH, thread_name_prefix="read")
    try:
        for reading in as_completed([pool.submit(read, file) for file in wanted]):
            reading.result()
    finally:
        stopping.set()
        pool.shutdown(cancel_futures=True)
