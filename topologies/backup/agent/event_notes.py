"""Notes the results of scheduled backups for `redis-topologies events`, in the format of topologies/node/event_files.sh."""

import json
import logging
import time
from pathlib import Path

from topologies.util.secret_text import masked

FILE = Path("events", "backups")
FILE_BYTES = 4 * 1024**2
"""Thirty days of a backup every two minutes, with its verification. A full file becomes `backups.1`."""
LONGEST_ERROR = 200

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
