"""Reads the results of rehearsals. Runs in a backup job."""

import json

from topologies.backup.job import protocol
from topologies.backup.job.job_context import JobContext
from topologies.backup.rehearsal_result import Rehearsal, rehearsal_of
from topologies.errors import CheckFailed


def list_rehearsals(job: JobContext, _request: protocol.ListRehearsals) -> list[Rehearsal]:
    notes = {}
    for entry in job.entries():
        if entry.rehearsal is None:
            continue
        try:
            notes[entry.id] = json.loads(job.text(entry.rehearsal, "rehearsal.json"))
        except CheckFailed as error:  # the backups are still listed
            job.report(f"warning: the last rehearsal of backup {entry.id} cannot be read: {error!s}")
    # The stack's own note outlasts a pruned backup, and has a failure that the repository did not take.
    last = job.home.status().get("last_rehearsal")
    if last and last["at"] >= notes.get(last["id"], last)["at"]:
        notes[last["id"]] = last
    return [rehearsal_of(note) for note in sorted(notes.values(), key=lambda note: note["at"])]
