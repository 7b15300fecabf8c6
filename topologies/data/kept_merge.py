"""Brings the lost writes of a kept folder back into a stack, and nothing else (docs/decisions/kept-files.md).

It compares three states of each key that the lost end names: at the branch, in the kept files, and in the stack.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field
from enum import Enum

from topologies.data.copy.key_states import State
from topologies.data.copy.merge import Differences, Merge, await_replicas
from topologies.data.copy.merge_room import require_free_memory
from topologies.data.copy.module_state import read_search
from topologies.data.copy.target_readiness import require_writable
from topologies.data.copy.target_shards import connect, disconnect, find_targets
from topologies.data.file_formats import Damaged
from topologies.data.kept_evidence import Evidence, all_keys, gather_evidence, loaded
from topologies.data.kept_folders import downloaded
from topologies.data.log_commands import Key
from topologies.docker.volumes.kept_files import KeptFiles
from topologies.errors import InvalidInput
from topologies.spec.modules import search
from topologies.stack.inventory import Access, Inventory


class Decision(Enum):
    """What a person has decided about conflicts."""

    NONE = "none"
    ADD_MISSING = "add-missing"
    OVERWRITE = "overwrite"


@dataclass
class Findings:
    """What a merge has done, or would do. In a dry run the keys to add are `missing`; else those that were not found afterwards.

    `conflicts` stay as the stack has them, and it lacks those in `missing_conflicts`. `lost_commands` have no keys, and were not
    merged. `definitions` are the commands for what Search lacked. `unknown` says why the lost keys cannot be found.
    """

    identical: int = 0
    missing: list[Key] = field(default_factory=list)
    merged: list[Key] = field(default_factory=list)
    overwritten: list[Key] = field(default_factory=list)
    deleted: list[Key] = field(default_factory=list)
    conflicts: list[Key] = field(default_factory=list)
    missing_conflicts: list[Key] = field(default_factory=list)
    lost_commands: list[str] = field(default_factory=list)
    definitions: list[str] = field(default_factory=list)
    notes: list[str] = field(default_factory=list)
    unknown: str = ""

    @property
    def needs_a_person(self) -> bool:
        return bool(self.conflicts or self.lost_commands)

    @property
    def has_missing_conflicts(self) -> bool:
        """Without a log, the lost commands are definitions of Search that the stack lacks."""
        return bool(self.missing_conflicts or (self.unknown and self.lost_commands))

    @property
    def changed_keys(self) -> list[Key]:
        return [*self.missing, *self.merged, *self.overwritten, *self.deleted]


def merge_folder(
    owner: Inventory, kept: KeptFiles, target: Access, dry_run: bool, decision: Decision = Decision.NONE
) -> Findings:
    """Compare a folder of the stack `owner` with `target`, and apply its lost writes unless this is a `dry_run`.

    Raises InvalidInput when the files cannot be loaded, CheckFailed or Unreachable when the target cannot take the keys. Running
    it again continues an interrupted merge, because the keys that were written are identical then.
    """
    with downloaded(owner, kept) as folder:
        try:
            evidence = gather_evidence(owner, kept, target.inventory, folder)
        except Damaged:
            raise InvalidInput("their append-only file is damaged") from None
        with loaded(owner, kept, target.inventory, folder) as (scratch, session):
            shards = find_targets(target)
            primaries = connect(target, shards)
            try:
                merge = Merge(session, primaries, shards)
                keys = evidence.keys
                if keys is not None and evidence.writes_every_key:
                    keys = sorted({*keys, *all_keys(session)})
                findings, expected = _plan(merge, merge.compare(keys), evidence, decision, target.inventory)
                if findings.changed_keys and not dry_run:
                    if not target.inventory.may_evict:
                        require_free_memory(target.inventory, primaries, merge.growth(findings.changed_keys), can_consent=True)
                    require_writable(target, shards)
                    _apply(merge, findings, expected, target.inventory.may_evict)
                _merge_definitions(merge, read_search(scratch), findings, evidence, decision, dry_run)
                if not dry_run and (findings.changed_keys or findings.definitions):
                    await_replicas(primaries.values())  # the files may be pruned after a merge
                return findings
            finally:
                disconnect(primaries)


def _plan(
    merge: Merge, found: Differences, evidence: Evidence, decision: Decision, target: Inventory
) -> tuple[Findings, dict[Key, State]]:
    """Sort the keys that differ. Also returns the live states that the overwrites and deletes rely on."""
    known = [key for key in found.keys if key in evidence.at_branch]
    live = merge.live_states(found.keys if decision is Decision.OVERWRITE else known)
    lost = {key for key in known if live[key] == evidence.at_branch[key] and key not in evidence.written_since}
    if target.topology == "cluster":  # A node also deletes the keys that it has handed to another shard.
        lost -= set(found.surplus) - merge.served_by(evidence.members, found.surplus)
    kept = merge.kept_states([key for key in known if key not in lost])
    without_effect = {key for key, state in kept.items() if state == evidence.at_branch[key] and key not in evidence.doubtful}

    findings = Findings(found.identical, lost_commands=list(evidence.lost_commands), unknown=evidence.unknown)
    may_add = decision is not Decision.NONE
    may_overwrite = decision is Decision.OVERWRITE
    for keys, changes, is_allowed in (
        (found.missing, findings.missing, may_add),
        (found.changed, findings.overwritten, may_overwrite),
        (found.surplus, findings.deleted, may_overwrite),
    ):
        for key in keys:
            if key in without_effect:
                continue
            (changes if key in lost or is_allowed else findings.conflicts).append(key)
    missing = set(found.missing)
    findings.missing_conflicts = [key for key in findings.conflicts if key in missing]
    return findings, {key: live[key] for key in (*findings.deleted, *findings.overwritten)}


def _apply(merge: Merge, findings: Findings, expected: Mapping[Key, State], may_evict: bool) -> None:
    """Write what `findings` plans, and change them to what has happened."""
    replaced = merge.replace(expected)
    added = merge.add(findings.missing, may_evict)
    done = set(replaced.done)
    findings.deleted = [key for key in findings.deleted if key in done]
    findings.overwritten = [key for key in findings.overwritten if key in done]
    findings.merged = added.done
    findings.missing = added.absent
    unlinked = merge.link_series([*findings.merged, *findings.overwritten])
    findings.conflicts = list(dict.fromkeys((*findings.conflicts, *replaced.overtaken, *added.overtaken, *unlinked)))


def _merge_definitions(
    merge: Merge, kept: search.Definitions, findings: Findings, evidence: Evidence, decision: Decision, dry_run: bool
) -> None:
    """Add the definitions of Search that the lost end names. Without one, the stack may have dropped what it lacks."""
    if evidence.unknown and decision is Decision.NONE:
        findings.lost_commands, _ = merge.add_definitions(kept, dry_run=True)
        return
    if not evidence.unknown:
        names = evidence.search_names
        kept = search.Definitions(
            indexes={name: index for name, index in kept.indexes.items() if name in names},
            aliases={name: index for name, index in kept.aliases.items() if name in names},
            dictionaries={name: terms for name, terms in kept.dictionaries.items() if name in names},
        )
    findings.definitions, findings.notes = merge.add_definitions(kept, dry_run)
