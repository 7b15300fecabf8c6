"""What only a restore of some keys needs: the guard of the backup's own stack, and the count of a dry run."""

import heapq
from collections.abc import Sequence
from contextlib import ExitStack
from dataclasses import dataclass, field

from topologies.backup.restore.request import RestoreRequest
from topologies.data.copy.key_filter import KeyFilter
from topologies.data.copy.loading import load_snapshots
from topologies.data.log_commands import Key
from topologies.data.scratch_content import Content
from topologies.errors import HoldsData
from topologies.health.observing.observation import Observation
from topologies.remedies import Remedy, by_hand
from topologies.servers.closed_for_restore import CHOSEN
from topologies.stack.inventory import Inventory
from topologies.util.plural import plural
from topologies.util.progress import Report

EXAMPLES = 20


@dataclass
class Preview:
    """The number of keys that a restore would bring, and the first ones by name. The target would lose its `keys_held`."""

    key_count: int = 0
    examples: list[Key] = field(default_factory=list)
    keys_held: int = 0
    creates_stack: bool = False


def count_keys(inventory: Inventory, snapshots: Sequence[Content], key_filter: KeyFilter, say: Report) -> Preview:
    """Without a filter, the snapshots are loaded one by one, because a restore by files needs no memory for all of them."""
    preview = Preview()
    for group in [snapshots] if key_filter else [[snapshot] for snapshot in snapshots]:
        with ExitStack() as held:
            for loaded in load_snapshots(held, inventory, group, say, purpose="count", key_filter=key_filter):
                for keys in loaded.chosen_keys():
                    preview.key_count += len(keys)
                    preview.examples = heapq.nsmallest(EXAMPLES, [*preview.examples, *keys])
    return preview


def require_no_other_keys(observation: Observation, request: RestoreRequest) -> None:
    """Raises HoldsData unless the backup's own stack is empty: who wants some keys back must not lose all others. Pure.

    The keys of an interrupted restore of some keys do not count.
    """
    primaries = [node for node in observation.nodes if node.is_primary]
    keys = sum(node.keys for node in primaries if not (node.closed_for or "").startswith(CHOSEN))
    if not keys:
        return
    merge = ("--merge", "--dry-run") if request.dry_run else ("--merge",)
    raise HoldsData(
        f"stack {observation.stack} holds {plural(keys, 'key')}, and would keep only those of {request.key_filter}. "
        "Nothing was changed",
        Remedy.RESTORE(observation.stack, *request.choice, *merge, when="to bring these keys back and keep all others"),
        by_hand("name another stack with --into", when="to get them alone"),
    )
