"""Somebody deletes everything by mistake; the archive brings back the state of the second before."""

import time
from collections.abc import Callable, Mapping
from typing import Any

from topologies.drills.faults.data_loss import run_script
from topologies.drills.faults.fault import Declaration, Fault, Traits, wait_for
from topologies.drills.faults.fault_failed import FaultFailed
from topologies.errors import ToolkitError
from topologies.remedies import advised, joined
from topologies.servers.node_connections import Fleet, Link
from topologies.servers.replies import info_fields, text
from topologies.stack.inventory import Inventory
from topologies.stack.stack import origin_of

ARCHIVE_SECONDS = 180.0
"""Longest wait for the archive to reach a second. It stores less often on a busy machine."""


class Flush(Fault):
    """FLUSHALL on every primary by the administrator; healed by `redis-topologies restore --at` the second before it."""

    declaration = Declaration("flush", kind="data-loss")
    traits = Traits(needs_pulumi=True, moves_slots=True)
    makes_backup = True

    _second = 0
    _flushes_before: Mapping[str, int] = {}
    _is_flushed = False

    @classmethod
    def misfit(cls, drill: str, inventory: Inventory) -> str | None:
        if not inventory.declared.backup.point_in_time:
            return f"{drill} needs an archive, and {inventory.stack} has none; set backup.point_in_time to true"
        return None

    def prepare(self) -> None:
        """Wait until the archive has what is there now. While it is interrupted, nothing may be deleted."""
        self._await_in_archive(max(self._seconds()))

    def _await_in_archive(self, second: int) -> None:
        """An archive that cannot be read is waited for too: on a new stack, the agent may not have created it yet."""
        unreadable = ""

        def archived() -> str | None:
            nonlocal unreadable
            try:
                last, unreadable = self._last_archived_second(), ""
            except FaultFailed as error:
                last, unreadable = 0, f"; {error!s}"
            return "archived" if last >= second else None

        try:
            wait_for(f"second {second} in the archive", archived, ARCHIVE_SECONDS)
        except FaultFailed as error:
            raise FaultFailed(f"{error!s}{unreadable}") from None

    def _last_archived_second(self) -> int:
        return max((high for _, high in run_script(origin_of(self.access), "archive", "ranges")["all"]), default=0)

    def make_backup(self) -> str:
        """Choose the second to restore: the first one that has ended on the clocks of all servers."""
        self._second = max(self._seconds())
        has_ended: Callable[[], str | None] = lambda: "ended" if min(self._seconds()) > self._second else None  # noqa: E731
        wait_for(f"the end of second {self._second}", has_ended, 10)
        return f"everything will be restored to second {self._second}"

    def _seconds(self) -> list[int]:
        def second(link: Link) -> int:
            reply: Any = link.ask("TIME")
            return int(reply[0])

        return list(self._ask_all(second).values())

    def _ask_all[T](self, question: Callable[[Link], T]) -> dict[str, T]:
        with Fleet(self.access, self.targets) as fleet:
            answers = fleet.each(question)
        failures = [advised(f"{name}: ", answer) for name, answer in answers.items() if isinstance(answer, ToolkitError)]
        if failures:
            raise FaultFailed(joined("; ", failures))
        return {name: answer for name, answer in answers.items() if not isinstance(answer, ToolkitError)}

    def _count_flushes(self) -> dict[str, int]:
        """How many FLUSHALL each primary has carried out since it started."""

        def count(link: Link) -> int:
            statistics = info_fields(text(link.ask("INFO", "commandstats"))).get("cmdstat_flushall", "calls=0")
            return int(statistics.partition("calls=")[2].partition(",")[0])

        return self._ask_all(count)

    def inject(self) -> str:
        self._flushes_before = self._count_flushes()
        self._is_flushed = True
        self._ask_all(lambda link: link.ask("FLUSHALL"))
        return f"FLUSHALL on {', '.join(self.names)}"

    def evidence(self) -> str:
        counts = self._count_flushes()
        spared = [name for name, before in self._flushes_before.items() if counts[name] <= before]
        if spared or not counts:
            raise FaultFailed(f"{', '.join(spared) or 'no primary'} did not count a FLUSHALL")
        return f"{', '.join(counts)} counted one FLUSHALL more than before"

    def heal(self) -> str:
        if not self._is_flushed:
            return "nothing was deleted"
        began = time.monotonic()
        self._await_in_archive(self._second)
        archived = time.monotonic()
        restored = run_script(origin_of(self.access), "restore", "--at", str(self._second), "--accept-loss")
        self._is_flushed = False
        sources = ", ".join(f"shard {shard} from {node}" for shard, node in restored["sources"].items())
        return (
            f"restored to second {self._second} ({sources}; skew at most {restored['skew_seconds']:.2f} s), "
            f"{restored['keys']:,} keys, same digest; it was archived after {archived - began:.1f} s, "
            f"the restore took {time.monotonic() - archived:.1f} s"
        )
