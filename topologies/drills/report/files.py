"""The folder of a report."""

import logging
import os
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from topologies.drills.report import html, journal, junit
from topologies.drills.report.journal import Journal
from topologies.errors import Busy, InvalidInput, ToolkitError
from topologies.util.file_locks import try_lock

HISTORY = "history.jsonl"
COMMAND_LOG = "command.log"
REPORT_FILES = (HISTORY, "journal.json", "junit.xml", "report.html", COMMAND_LOG)

log = logging.getLogger(__name__)


@contextmanager
def _refuse_folder(directory: Path) -> Iterator[None]:
    try:
        yield
    except OSError as error:
        raise InvalidInput(f"{directory} cannot hold the report: {error.strerror}; choose another with --report") from None


def create_folder(directory: Path) -> None:
    """Create the folder of a report. Raises InvalidInput if that is not possible."""
    with _refuse_folder(directory):
        directory.mkdir(parents=True, exist_ok=True)


@contextmanager
def reserved_folder(directory: Path) -> Iterator[None]:
    """Keep other drills out of the folder of a report. Raises Busy or InvalidInput."""
    is_new = not directory.exists()
    create_folder(directory)
    with _refuse_folder(directory):
        descriptor = os.open(directory, os.O_RDONLY)
    try:
        if not _try_reserve(directory, descriptor):
            raise Busy(f"another drill is writing its report to {directory}; wait for it, or choose another with --report")
        yield
    finally:
        if is_new:
            with suppress(OSError):  # it is empty only if the drill was refused
                directory.rmdir()
        os.close(descriptor)


def _try_reserve(directory: Path, descriptor: int) -> bool:
    try:
        return try_lock(descriptor)
    except OSError as error:  # some network file systems lock no folders
        log.warning("%s cannot be locked, so let no other drill use it meanwhile: %s", directory, error.strerror)
        return True


def remove_report(directory: Path) -> None:
    """Remove the files of an earlier report. Raises InvalidInput if that is not possible."""
    with _refuse_folder(directory):
        for name in REPORT_FILES:
            (directory / name).unlink(missing_ok=True)


def new_history(directory: Path) -> None:
    """Replace an earlier report by an empty history. Raises InvalidInput if that is not possible."""
    create_folder(directory)
    remove_report(directory)
    with _refuse_folder(directory):
        (directory / HISTORY).touch()


def save_report(result: Journal, directory: Path) -> None:
    """Write the files that follow from the journal. Raises ToolkitError with the result if that is not possible."""
    try:
        for save in (journal.save, junit.save, html.save):
            save(result, directory)
    except OSError as error:
        raise ToolkitError(
            f"the report cannot be written to {directory}: {error.strerror}; choose another with --report. "
            f"What was found: {result.result}: {result.summary}"
        ) from None
