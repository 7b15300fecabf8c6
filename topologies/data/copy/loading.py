"""Loads snapshots into scratch servers, which keep only the keys that a filter chooses."""

import os
import secrets
import shlex
from collections.abc import Collection, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing
from dataclasses import dataclass, field, replace

from topologies.data.copy.key_filter import Filtered, KeyFilter, drop_other_keys
from topologies.data.copy.key_states import scan
from topologies.data.copy.merge import OWN_KEY
from topologies.data.copy.side_by_side import WIDTH, each
from topologies.data.copy.stream import CopyProgress
from topologies.data.log_commands import Key
from topologies.data.scratch_content import Content
from topologies.data.scratch_server import DUMP_SECONDS, ScratchServer, scratch_server
from topologies.errors import CheckFailed
from topologies.stack.inventory import Inventory
from topologies.util.plural import plural
from topologies.util.progress import Report


@dataclass(frozen=True)
class Loaded:
    """A snapshot in its scratch server."""

    scratch: ScratchServer
    filtered: Filtered = field(default_factory=Filtered)

    def chosen_keys(self) -> Iterator[list[Key]]:
        """The user's keys that the filter has chosen, in batches; none is empty."""
        with closing(self.scratch.connect()) as session:
            for database, names in scan(session):
                keys = [(database, name) for name in names if not OWN_KEY.match(name)]
                if chosen := [key for key in keys if key not in self.filtered.spared]:
                    yield chosen


def load_snapshots(
    held: ExitStack,
    inventory: Inventory,
    snapshots: Sequence[Content],
    say: Report,
    *,
    purpose: str,
    key_filter: KeyFilter,
    for_merge: bool = False,
) -> list[Loaded]:
    """Load each snapshot with the engine of `inventory`; the servers end with `held`. Raises CheckFailed if no key is chosen.

    Servers that a killed run has left are used again, except with a filter and `for_merge`: both change the keys there.
    """
    changes_keys = bool(key_filter) or for_merge
    servers: list[ExitStack] = []
    held.callback(_remove_all, servers)

    def load(snapshot: Content, _: CopyProgress) -> Loaded:
        if changes_keys:
            snapshot = replace(snapshot, source=f"{snapshot.source}/{secrets.token_hex(4)}")
        server = scratch_server(inventory.stack, f"{purpose}-{snapshot.name}", inventory.temporary_engine, snapshot)
        removal = ExitStack()
        scratch = removal.enter_context(server)
        servers.append(removal)
        say(f"snapshot {snapshot.name} is loaded")
        if not key_filter:
            return Loaded(scratch)
        with closing(scratch.connect(DUMP_SECONDS)) as session:
            return Loaded(scratch, drop_other_keys(session, key_filter, spares_families=for_merge))

    say(f"loading {plural(len(snapshots), 'snapshot')} into scratch servers")
    # Only the snapshots that are being loaded take all their memory, and a stack that is in use needs the other CPUs.
    width = max(1, (os.cpu_count() or 1) // 2) if changes_keys else WIDTH
    loaded = each(snapshots, load, width=width)
    if key_filter:
        _check_patterns(key_filter, loaded, say)
    return loaded


def _remove_all(servers: Collection[ExitStack]) -> None:
    """Removing a container mostly waits, so several go at once. Each is tried, also if another one fails."""
    with ThreadPoolExecutor(WIDTH) as pool:
        removals = [pool.submit(server.close) for server in servers]
    for removal in removals:
        removal.result()


def _check_patterns(key_filter: KeyFilter, loaded: Collection[Loaded], say: Report) -> None:
    """A mistyped pattern must neither empty a stack, nor let the keys through that it was meant to exclude, without a word."""
    if not any(any(snapshot.chosen_keys()) for snapshot in loaded):
        raise CheckFailed(f"no key is chosen by {key_filter}; keys that have expired do not count. Nothing was changed")
    for pattern in key_filter.patterns:
        if not any(pattern in snapshot.filtered.fitting for snapshot in loaded):
            say(f"warning: no key fits the pattern {shlex.quote(pattern.decode(errors='backslashreplace'))}")
