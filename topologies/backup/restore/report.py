"""The result of a restore for users' scripts."""

from dataclasses import dataclass

from topologies.backup.restore.run_restore import Restored
from topologies.backup.restore.some_keys import Preview
from topologies.data.snapshot_merge import MergeResult


@dataclass(frozen=True)
class RestoreReport:
    """What a restore has done, or would do in a dry run. A key is a pair of its database and its name."""

    stack: str
    """The target."""
    backup: str | None
    """The name of the backup; None for a second of the archive."""
    key_count: int
    """How many keys were restored. A merge counts those that it has added or replaced."""
    examples: tuple[tuple[int, bytes], ...] = ()
    """Some of the keys, in a dry run without a merge."""
    identical: int = 0
    """How many of the chosen keys a merge has found as the backup has them."""
    added: tuple[tuple[int, bytes], ...] = ()
    """The keys that the target of a merge lacked."""
    replaced: tuple[tuple[int, bytes], ...] = ()
    """The keys that differed, with `accept_loss`."""
    different: tuple[tuple[int, bytes], ...] = ()
    """The keys that differ, and that stay as they are without `accept_loss`."""
    overtaken: tuple[tuple[int, bytes], ...] = ()
    """The keys that an application has written or deleted during the merge."""
    notes: tuple[str, ...] = ()
    """What a merge has left for you to do."""


def restore_report(restored: Restored) -> RestoreReport:
    match restored.result:
        case MergeResult() as merged:
            return RestoreReport(
                stack=restored.stack,
                backup=restored.backup,
                key_count=len(merged.added) + len(merged.replaced),
                identical=merged.identical,
                added=tuple(sorted(merged.added)),
                replaced=tuple(sorted(merged.replaced)),
                different=tuple(sorted(merged.different)),
                overtaken=tuple(sorted(merged.overtaken)),
                notes=tuple(merged.notes),
            )
        case Preview() as preview:
            return RestoreReport(restored.stack, restored.backup, preview.key_count, examples=tuple(preview.examples))
        case result:
            return RestoreReport(restored.stack, restored.backup, result.key_count)
