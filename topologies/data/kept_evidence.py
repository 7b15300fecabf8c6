"""Gathers what kept files and the stack's log show about lost writes (docs/decisions/kept-files.md). Changes nothing."""

import logging
import tempfile
from collections.abc import Iterator, Mapping, Sequence
from contextlib import closing, contextmanager
from dataclasses import dataclass, field, replace
from pathlib import Path

from topologies.data.copy.key_states import State, in_batches, scan, take_states
from topologies.data.data_files import find_data_files
from topologies.data.kept_folders import read_conflicts, read_origin
from topologies.data.live_log import fetch_live_log, find_members
from topologies.data.log_commands import Key
from topologies.data.lost_end import LostEnd, copy_up_to, estimate_branch, log_of, read_lost_end
from topologies.data.scratch_content import snapshot_file
from topologies.data.scratch_server import DUMP_SECONDS, ScratchConnection, ScratchServer, scratch_server
from topologies.docker.volumes.kept_files import KeptFiles
from topologies.spec.modules import time_series
from topologies.stack.inventory import Inventory, database_count

NO_LOG = "these files are a snapshot, and have no log of their last writes"
NO_BRANCH = "it is not known where the stack's data left the log of these files"

log = logging.getLogger(__name__)


@dataclass(frozen=True)
class Evidence:
    """What is known of the lost writes. Without `keys`, any key of the files may have some.

    `at_branch` has the states of keys before the lost end, which may begin too early for the `doubtful` ones. The stack's log
    shows that it has written the keys in `written_since`. `members` are the nodes that have been part of the kept history.
    `search_names` are those of the lost definitions of Search.
    """

    keys: Sequence[Key] | None = None
    at_branch: Mapping[Key, State] = field(default_factory=dict)
    doubtful: frozenset[Key] = frozenset()
    written_since: frozenset[Key] = frozenset()
    members: frozenset[str] = frozenset()
    search_names: frozenset[bytes] = frozenset()
    lost_commands: Sequence[str] = ()
    writes_every_key: bool = False
    unknown: str = ""


@contextmanager
def loaded(
    owner: Inventory, kept: KeptFiles, target: Inventory, folder: Path
) -> Iterator[tuple[ScratchServer, ScratchConnection]]:
    snapshot = replace(snapshot_file(folder, kept.node, database_count(owner.parameters)), may_be_cut=True)
    with (
        scratch_server(target.stack, "kept", target.temporary_engine, snapshot) as scratch,
        closing(scratch.connect(DUMP_SECONDS)) as session,
    ):
        yield scratch, session


def gather_evidence(owner: Inventory, kept: KeptFiles, target: Inventory, folder: Path) -> Evidence:
    if kept.verdict == "conflicts" and (conflicts := read_conflicts(owner, kept)):
        return Evidence(conflicts.keys, lost_commands=conflicts.commands)
    files = find_data_files(folder)
    kept_log = log_of(files)
    if kept_log is None:
        return Evidence(unknown=NO_LOG)

    origin = read_origin(owner, kept)
    members = find_members(target, origin.history) if origin.history else []
    with tempfile.TemporaryDirectory(dir=folder.parent) as live_folder, tempfile.TemporaryDirectory(dir=folder.parent) as cut:
        live = fetch_live_log(target, members, Path(live_folder))
        branch = origin.branch
        if branch is None and kept.lacking_bytes:
            branch = estimate_branch(kept_log, kept.lacking_bytes, live)
        if branch is None or not kept_log.base_bytes <= branch.first <= kept_log.end:
            return Evidence(unknown=NO_BRANCH)

        copy_up_to(files, kept_log, branch.first, Path(cut))
        with loaded(owner, kept, target, Path(cut)) as (_, session):
            lost = read_lost_end(session, kept_log, branch)
            _add_indirect_keys(session, lost)
            written_since = live.written_since(session, lost.keys) if live else set()
            # Without the stack's log, a key that has its state of the branch may have got a doubtful write and its reversal.
            at_branch = take_states(session, sorted(lost.keys if live else lost.keys - lost.doubtful))
    log.info("the lost end of %s begins at byte %d to %d, with %d keys", kept.name, branch.first, branch.last, len(lost.keys))

    commands = [b" ".join(words[:2]).decode(errors="backslashreplace") for words in lost.keyless]
    return Evidence(
        keys=sorted(lost.keys),
        at_branch={} if lost.writes_every_key else at_branch,
        doubtful=frozenset(lost.doubtful),
        written_since=frozenset(written_since),
        members=frozenset(member.node.name for member in members),
        search_names=frozenset(lost.search_names),
        lost_commands=list(dict.fromkeys(commands)),
        writes_every_key=lost.writes_every_key,
    )


def _add_indirect_keys(session: ScratchConnection, lost: LostEnd) -> None:
    """Add the keys that a lost end writes without naming them: those that it has flushed, and the compactions of a series."""
    if lost.writes_every_key:
        lost.keys.update(all_keys(session))
    if not time_series.has_time_series(session.ask):
        return
    for database, names in in_batches(sorted(lost.keys)):
        session.ask("SELECT", database)
        for source, *destinations in time_series.families_of(session.ask, names):
            compactions = {(database, name) for name in destinations}
            lost.keys |= compactions
            if (database, source) in lost.doubtful:
                lost.doubtful |= compactions


def all_keys(session: ScratchConnection) -> Iterator[Key]:
    for database, names in scan(session):
        yield from ((database, name) for name in names)
