"""All copies of the data are gone; a backup that was made under load brings them back."""

import json
import subprocess
from functools import cached_property
from typing import Any

from topologies.backup.restore.digest_check import not_compared
from topologies.drills.faults.fault import Declaration, Traits
from topologies.drills.faults.fault_failed import FaultFailed
from topologies.drills.faults.node_loss import RemoveNode
from topologies.drills.faults.process import ensure_all_running
from topologies.drills.faults.repository_damage import RepositoryDamage
from topologies.drills.judge.objectives import backup_objectives
from topologies.spec.fields.backup import REST
from topologies.stack.inventory import Inventory
from topologies.stack.stack import Stack, origin_of
from topologies.util.byte_sizes import format_bytes
from topologies.util.plural import plural

SCRIPT_SECONDS = 900.0
LAST_LINES = 6
JSON_ERROR = '{"error":'
"""Begins the line that repeats a command's error for programs."""
DAMAGE_MESSAGES = ("damaged", "not what was stored")


def run_script(stack: Stack, name: str, *arguments: str) -> Any:
    """The JSON that `redis-topologies NAME … --stack S --json` prints, run as a user runs it. Raises FaultFailed with its last
    lines."""
    command, environment = stack.command(name, *arguments, "--json")
    shown = f"redis-topologies {name} {' '.join(arguments)}".strip()
    try:
        result = subprocess.run(
            command, env=environment, stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False,
            timeout=SCRIPT_SECONDS,
        )  # fmt: skip
    except subprocess.TimeoutExpired:
        raise FaultFailed(f"`{shown}` did not end within {SCRIPT_SECONDS:g} s") from None
    if result.returncode != 0:
        lines = [line.strip() for line in result.stderr.splitlines() if line.strip() and not line.startswith(JSON_ERROR)]
        raise FaultFailed(f"`{shown}` ended with {result.returncode}: {' '.join(lines[-LAST_LINES:]) or 'without a message'}")
    return json.loads(result.stdout)


class LoseData(RemoveNode):
    """All nodes of the stack, or of one shard, are removed with their volumes; healed by a restore from the repository.

    Whatever was acknowledged before the backup was requested must be there again.
    """

    declaration = Declaration("lose-data", kind="data-loss")
    traits = Traits(needs_pulumi=True, moves_slots=True)
    makes_backup = True
    redundancy_includes_healing = False

    _backup = ""
    _is_lost = False

    @classmethod
    def misfit(cls, drill: str, inventory: Inventory) -> str | None:
        objectives = backup_objectives(inventory)
        if objectives.rpo_seconds is None or objectives.rto_seconds is None:
            return f"{drill} judges backup.objectives, and {inventory.stack} has none; set rpo_seconds and rto_seconds there"
        return None

    def make_backup(self) -> str:
        backup = run_script(origin_of(self.access), "backup", "create")
        self._backup = str(backup["id"])
        seconds, size = backup["ended"] - backup["began"], sum(shard["bytes"] for shard in backup["shards"])
        return (
            f"backup {self._backup} of {plural(len(backup['shards']), 'shard')}, {format_bytes(size)} in {seconds:.1f} s, "
            f"skew {backup['skew_seconds']:.2f} s, digest of {backup['digest']['keys']:,} keys noted"
        )

    def inject(self) -> str:
        if not self._backup:
            raise FaultFailed("there is no backup of this run, so nothing is removed")
        self._is_lost = True
        return super().inject()

    def heal(self) -> str:
        if not self._is_lost:
            return "nothing was lost"
        stack = origin_of(self.access)
        restored = run_script(stack, "restore", "--backup", self._backup, "--rebuild", *self._only_lost_shard)
        missing = self.containers.engines.absent(self.targets)
        if missing:
            raise FaultFailed(f"the restore succeeded, but {', '.join(node.name for node in missing)} is still missing")
        self._is_lost = False
        ensure_all_running(self.containers, self.targets)
        return describe_restore(restored)

    @property
    def _only_lost_shard(self) -> list[str]:
        """The option that leaves the other shards of a cluster alone."""
        return ["--shard", str(self.shards[0])] if len(self.shards) == 1 < len(self.containers.inventory.shards) else []


class CorruptBackup(LoseData):
    """A second, newer backup has a flipped bit when everything is lost, so the first one has to bring the data back.

    The bit is flipped back in the end: the stack goes on using the repository.
    """

    declaration = Declaration("corrupt-backup", kind="data-loss")

    _damaged_backup = ""

    @classmethod
    def misfit(cls, drill: str, inventory: Inventory) -> str | None:
        if reason := super().misfit(drill, inventory):
            return reason
        settings = inventory.declared.backup
        if settings.is_remote and not settings.repository.startswith(REST):
            return f"{drill} can only damage a repository in a volume, in a folder or behind a REST server"
        return None

    @cached_property
    def _damage(self) -> RepositoryDamage:
        return RepositoryDamage(self.containers)

    def make_backup(self) -> str:
        first = super().make_backup()
        before = self._damage.files()
        self._damaged_backup = str(run_script(origin_of(self.access), "backup", "create", "--no-digest")["id"])
        new = {name: size for name, size in self._damage.files().items() if name not in before}
        if not new:
            raise FaultFailed(f"backup {self._damaged_backup} added nothing to the repository, so there is nothing to damage")
        self._damage.file = max(new, key=new.__getitem__)
        return f"{first}; then backup {self._damaged_backup}"

    def inject(self) -> str:
        self._damage.flip()
        what = f"one bit of {self._damage.file}, which only backup {self._damaged_backup} needs, is flipped"
        return f"{what}; {super().inject()}"

    def evidence(self) -> str:
        removed = super().evidence()
        verify = self._expect_refusal("backup", "verify", self._damaged_backup, "--no-digest")
        restore = self._expect_refusal("restore", "--backup", self._damaged_backup, "--rebuild")
        return f"{removed}; {verify}; {restore}"

    def _expect_refusal(self, script: str, *arguments: str) -> str:
        """The message of a script that must fail because of the damage."""
        try:
            run_script(origin_of(self.access), script, *arguments)
        except FaultFailed as error:
            if any(message in str(error) for message in DAMAGE_MESSAGES):
                return str(error)
            raise
        raise FaultFailed(f"`redis-topologies {script} {' '.join(arguments)}` did not notice that a bit is flipped")

    def heal(self) -> str:
        if not self._damage.is_done:
            return super().heal()
        self._damage.flip()  # first: the restore may fail
        restored = super().heal()
        run_script(origin_of(self.access), "backup", "verify", self._damaged_backup, "--no-digest")  # else `status` stays red
        return f"the flipped bit was flipped back; {restored}"


def describe_restore(restored: Any) -> str:
    """A sentence from what `restore --json` printed."""
    steps = ", ".join(f"{step} after {seconds:.1f} s" for step, seconds in restored["seconds"].items())
    digest = restored["digest"]
    compared = f"digest compared over {digest['compared_keys']:,} keys" if digest else "no digest was compared"
    if restored.get("proven_by_files"):
        compared = "proven by checksums and key counts"
    elif digest:
        compared += not_compared(digest["left_out_keys"], digest["left_out_fields"])
    return f"backup {restored['backup']} restored, {restored['key_count']:,} keys, {compared}; since the beginning: {steps}"
