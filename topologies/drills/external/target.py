"""An external Redis as the target of a drill."""

import secrets
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace

from topologies.drills.external.address import Address, name_of
from topologies.drills.external.layout import Layout
from topologies.drills.external.survey import Survey, count_keys, eviction_risk, has_new_primary, survey, unsettled
from topologies.drills.load.launcher import start_process, synchronise
from topologies.drills.load.load_plan import Load, plan_lanes
from topologies.drills.load.process_settings import ClientSettings, DataNode, ExternalSettings
from topologies.drills.load.processes import MAIN, LoadProcesses
from topologies.drills.repetition import Remarks
from topologies.drills.target import Description, LoadStart, Target
from topologies.errors import CheckFailed, Unreachable
from topologies.util.interruption import uninterrupted
from topologies.util.waiting import Deadline

MOST_WRITES = 1_000_000
CLEAN_UP_SECONDS = 30.0
MISROUTING_SECONDS = 30.0
"""A former primary that returns acts as one for about 10 s, until a sentinel demotes it. A proxy may prefer it meanwhile."""
POLL_SECONDS = 0.5
TRIAL = "topologies.drills.external.trial"
TRIAL_SECONDS = 120.0
TOPOLOGIES = {"address": "one server or proxy", "sentinel": "sentinel", "cluster": "cluster"}


class ExternalTarget(Target):
    def __init__(
        self, address: Address, layout: Layout, *, load: Load, prefix: str, timeout_seconds: float, remarks: Remarks
    ) -> None:
        self.address = address
        self.layout = layout
        self.recovery_seconds = timeout_seconds
        if layout.kind == "address":  # it hides the servers behind it
            self.misrouting_seconds = min(MISROUTING_SECONDS, timeout_seconds)
        self.first_survey = survey(address, layout, layout.servers)
        self._load = load
        self._prefix = prefix
        self._remarks = remarks
        self._known = set(self.first_survey.views)
        """The servers that this machine has reached."""
        self.eviction_risk = eviction_risk(self.first_survey, self.first_survey)
        """Why keys of the drill may have been evicted, or None."""
        self.has_primary_changed = False
        self._last_survey = self.first_survey
        self._run_id = ""
        self._has_left_keys = False

    @property
    def description(self) -> Description:
        engines = {view.engine for view in self.first_survey.views.values() if view.engine}
        return Description(str(self.address), TOPOLOGIES[self.layout.kind], ", ".join(sorted(engines)) or "not shown")

    @property
    def shards(self) -> tuple[int, ...]:
        return tuple(self.layout.primaries)

    def look(self) -> Survey:
        found = survey(self.address, self.layout, self._known)
        self._known.update(found.views)
        self.eviction_risk = self.eviction_risk or eviction_risk(self.first_survey, found)
        self.has_primary_changed = self.has_primary_changed or has_new_primary(self.first_survey, found)
        self._last_survey = found
        return found

    def count_keys(self) -> int | None:
        return count_keys(self.address, self.layout)

    def require_writable(self) -> None:
        """Have the clients try their commands on keys like theirs. Raises CheckFailed or Unreachable."""
        settings = self._client_settings(f"trial-{secrets.token_hex(4)}")
        with start_process(settings.to_data(), lambda _history: None, None, module=TRIAL, name="the trial") as process:
            outcome = process.ask("try", within=TRIAL_SECONDS, primaries=self.layout.primaries)
        if outcome:
            kind = Unreachable if outcome["is_unreachable"] else CheckFailed
            raise kind(outcome["problem"])

    @contextmanager
    def start_load(self, start: LoadStart) -> Iterator[LoadProcesses]:
        self._run_id = start.run_id
        settings = self._client_settings(start.run_id)
        process = start_process(settings.to_data(), start.history.append, None)
        try:
            yield LoadProcesses(
                clock=synchronise(process),
                clients={MAIN: process},
                workloads=(),
                watcher=None,
                shard_of_lane={lane.lane: lane.shard for lane in settings.lanes},
                main_lanes=frozenset(lane.lane for lane in settings.lanes),
            )
        finally:
            with uninterrupted():  # the process removes its keys before it ends
                process.close(2 * CLEAN_UP_SECONDS)
                self._has_left_keys = process.exit_code != 0

    def _client_settings(self, run_id: str) -> ClientSettings:
        address = self.address
        layout = self.layout
        load = self._load
        entry = (address.host, address.port)
        seeds = dict.fromkeys((entry, *sorted(self._known))) if layout.kind == "cluster" else {}
        return ClientSettings(
            run=run_id,
            discovery=layout.kind,
            nodes=tuple(DataNode(name_of(server), *server) for server in seeds),
            username=address.user,
            password=address.password,
            lanes=plan_lanes(run_id, load.clients, layout.slots, prefix=self._prefix),
            sentinels=layout.sentinels,
            service=layout.service,
            endpoint=entry,
            rate=load.rate / load.clients,
            closed_loop=load.closed_loop,
            read_every=load.read_every,
            connect_timeout=load.connect_timeout,
            request_timeout=load.request_timeout,
            ca=address.ca,
            external=ExternalSettings(
                address=replace(address, sentinel_password=layout.sentinel_login.password),
                sentinel_user=layout.sentinel_login.user,
                database=layout.database,
                most_writes=MOST_WRITES // load.clients,
                clean_up_seconds=CLEAN_UP_SECONDS,
            ),
        )

    def wait_until_healthy(self, settle_seconds: float) -> None:
        """A replaced primary may acknowledge writes for a long time yet, and loses them all. So the load runs until that ends.

        Nobody has declared a shape for these servers, so a shape that does not return is only noted.
        """
        deadline = Deadline("the servers to settle", self.recovery_seconds, POLL_SECONDS)
        settled = Deadline("a quiet moment", settle_seconds)
        while True:
            problem = unsettled(self.first_survey, self.look())
            if problem is not None:
                settled.restart()
            elif not settled.left:
                return
            if not deadline.pause(problem or ""):
                break
        if problem is not None:
            self._remarks.notes.append(f"The load ended {self.recovery_seconds:g} s after the heal, although {problem}.")

    def may_have_evicted(self) -> bool:
        self.look()
        return self.eviction_risk is not None

    def remove_leftovers(self) -> list[str]:
        """The clients have removed what they could reach, so this only names what may be left."""
        place = str(self.address) if self._has_left_keys else self._unreached_primary()
        if place is None:
            return []
        return [f"Keys of the drill may be left on {place}. They match {self._prefix}:*{self._run_id}*, and you can delete them."]

    def _unreached_primary(self) -> str | None:
        """One that may keep keys which were removed from the present primaries."""
        if self.layout.kind == "address":
            is_hidden = all(view.run_id is None for view in self.first_survey.views.values())
            return f"a former primary behind {self.address}" if self.has_primary_changed or is_hidden else None
        for server in sorted(self.first_survey.primaries - self._last_survey.primaries):
            view = self._last_survey.views.get(server)
            if view is None or view.is_primary is not False:
                return name_of(server)
        return None
