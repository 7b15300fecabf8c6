"""Notes the results of scheduled backups for `redis-topologies events`, in the format of topologies/node/event_files.sh."""

import json
import logging
import time
from pathlib import Path

from topologies.errors import ToolkitError
from topologies.servers.event_relay import relay
from topologies.stack.inventory import Access
from topologies.util.event_record import Record, parse_records
from topologies.util.secret_text import masked

FILE = Path("events", "backups")
FILE_BYTES = 4 * 1024**2
"""Thirty days of a backup every two minutes, with its verification. A full file becomes `backups.1`."""
LONGEST_ERROR = 200
RELAYED = Path("events", "relayed")
"""A copy of the last record that the nodes have taken."""
RELAY_SECONDS = 5
MOST_RELAYED = 100

log = logging.getLogger(__name__)


def note_step(home: Path, step: str, backup: str = "", error: str = "") -> None:
    """A record that cannot be written is left out."""
    reason = masked(error).partition("\n")[0][:LONGEST_ERROR]
    record = {"at": round(time.time(), 3), "kind": "backup", "step": step, "id": backup, "error": reason}
    file = home / FILE
    try:
        file.parent.mkdir(mode=0o700, exist_ok=True)
        with file.open("a", encoding="utf-8") as opened:
            opened.write(json.dumps(record, separators=(",", ":")) + "\n")
        if file.stat().st_size > FILE_BYTES:
            file.replace(file.with_suffix(".1"))
    except OSError as failure:
        log.info("the result of %s was not noted: %s", step, failure)


def keep_relaying(home: Path, access: Access) -> None:
    """Hand the records to the nodes, because other machines cannot read this volume. It never returns."""
    relayed_size = 0
    while True:
        time.sleep(RELAY_SECONDS)
        try:
            size = (home / FILE).stat().st_size
            if size != relayed_size:
                relay_new_records(home, access)
                relayed_size = size
        except (ToolkitError, OSError) as failure:  # The next round tries again.
            log.info("no results were relayed: %s", failure)


def relay_new_records(home: Path, access: Access) -> None:
    """Raises a ToolkitError or OSError."""
    relayed = _records_in(home / RELAYED)
    new: list[Record] = []
    for record in (*_records_in(home / FILE.with_suffix(".1")), *_records_in(home / FILE)):
        new.append(record)
        if record in relayed:  # Its place counts, and not its time, because the clock may have been set back.
            new.clear()
    for first in range(0, len(new), MOST_RELAYED):
        batch = new[first : first + MOST_RELAYED]
        relay(access, "backup", "backups", batch)
        (home / RELAYED).write_text(batch[-1].line + "\n", encoding="utf-8")


def _records_in(file: Path) -> list[Record]:
    if not file.exists():
        return []
    return list(parse_records("", file.read_text(encoding="utf-8", errors="replace")))
