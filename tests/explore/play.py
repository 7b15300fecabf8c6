"""Plays one scenario on real stacks, and returns its history."""

import contextlib
import os
import shlex
import shutil
import signal
import time
from collections.abc import Sequence
from dataclasses import replace
from math import inf
from pathlib import Path

from tests.explore import allowances, disks
from tests.explore.accidents import LOSS_OF_FILES, Accidents, failure_seconds
from tests.explore.application import VALUE, Application, ask_each, comes_true
from tests.explore.commands import COMMANDS, Change
from tests.explore.conditions import lasting
from tests.explore.dimensions import NONE, OF_NETWORK
from tests.explore.history import Advice, Allowed, Confirmed, Event, Keys, Ran, Recovered, Returned, Struck
from tests.explore.judges import judge, owed_keys
from tests.explore.last_checks import Changed, compare_with_a_new_stack, compare_with_the_beginning, try_a_last_fault
from tests.explore.portrait import portrait_of
from tests.explore.scenario import Accident, Return, Run, Scenario, Step, Wait
from tests.explore.session import EFFECT_SECONDS, PATIENCE_SECONDS, NotPlayed, Session, is_migration
from tests.explore.sites import Site, Sites, declared_sites
from tests.explore.terminal import Interruption, json_object
from tests.explore.traffic import Traffic
from tests.explore.user import follow_advice, is_action
from tests.live.module_data import ModuleData
from tests.soak.resources import container_logs
from topologies.drills.events import encode
from topologies.drills.judge.verdict import SECOND
from topologies.errors import ExitCode
from topologies.plan.addresses import addressing
from topologies.plan.nodes import make_plan
from topologies.servers.application_client import application_client
from topologies.spec.load import load_spec

FIRST_KEYS = 300
PAUSE_SECONDS, LONG_SECONDS = 1, 26
DISKS = {"fill-disk": disks.make_small, "freeze-disk": disks.make_freezable}


def play(scenario: Scenario, release: Path, folder: Path) -> list[Event]:
    """`folder` gets `log.txt`, and if a judge objects, the logs of all containers and of the toolkit."""
    traffic = Traffic()
    with (folder / "log.txt").open("w", buffering=1) as file, declared_sites(scenario, release) as sites:
        session = Session(scenario, sites, traffic, lambda text: print(f"[{traffic.now() / SECOND:5.1f}] {text}", file=file))
        is_clean = False
        try:
            with contextlib.closing(traffic):
                changed = Game(session).play()
            if (is_clean := not judge(session.history)) and changed:
                compare_with_a_new_stack(session, changed)
        finally:
            if not is_clean:
                _save_logs(sites, folder)
                (folder / "history.jsonl").write_text("".join(f"{encode(record)}\n" for record in traffic.records))
    return session.history


def _save_logs(sites: Sites, folder: Path) -> None:
    for site in sites.all:
        logs = container_logs(site.name)
        for node in site.known.inventory.nodes if site.hosts and site.known else ():
            if container := site.container_of(node):
                logs[node.container] = container.logs(timestamps=True).decode(errors="replace")
        for name, text in logs.items():
            (folder / f"{name}.log").write_text(text)
    for log in sites.live.hosts.machines.folder.glob("h*/log") if sites.live.hosts else ():
        shutil.copy(log, folder / f"docker-{log.parent.name}.log")
    for log in sites.live.folder.glob("user/redis-topologies/log/*.log"):
        shutil.copy(log, folder)


class Game:
    """Takes the steps of a scenario, and then follows the advice."""

    def __init__(self, session: Session) -> None:
        self._session, self._record, self._log = session, session.record, session.log
        self._scenario, self._sites, self._traffic = session.scenario, session.sites, session.traffic
        self._troubles: list[Accident] = []
        """The accidents since the last return."""
        self._is_calm = True
        """Whether no accident and no interruption has happened since `status` was ok."""
        self._first_keys: Keys = frozenset()
        self._second = 0
        self._modules = ModuleData() if self._scenario.settings["spec"] == "modules" else None

    def play(self) -> Changed | None:
        self._create_stacks()
        settings, site = self._scenario.settings, self._sites.live
        self._log(f"the clock reads {time.strftime('%H:%M:%S', time.gmtime())} UTC")
        self._application = self._session.application = Application(self._sites, settings["expiring-keys"] == "on")
        self._accidents = self._session.accidents = Accidents(self._sites, self._application, settings["eviction"])
        self._session.connect()
        self._write_first_keys()
        fresh, spec = portrait_of(site), site.known.inventory.spec
        try:
            self._allow_for(settings["condition"])
            with lasting(settings["condition"], self._sites, self._application):
                for step in self._scenario.steps:
                    self._write()
                    self._log(f"step: {step}")
                    self._take(step)
                self._write()
                self._return()
        finally:
            self._accidents.relieve()
        is_healthy = self._recover()
        while is_healthy and self._session.unfinished:  # every long operation promises to go on when it is run again
            self._finish(*self._session.unfinished.pop(0))
            is_healthy = self._recover()
        if is_healthy and settings["undo"] == "on" and (overrides := self._overrides()):
            self._session.type(f"redis-topologies up --stack {site.name} --unset {' --unset '.join(overrides)}", row=None)
            is_healthy = self._recover()
        if not is_healthy:
            self._record(self._traffic.audit(reads=False))
        if not is_healthy or judge(self._session.history):
            return None
        changed = compare_with_the_beginning(self._session, fresh, spec)
        try_a_last_fault(self._session)
        return changed

    def _allow_for(self, condition: str) -> None:
        """Refused writes and slow starts lengthen pauses without a limit, but must lose nothing."""
        if condition == "full-cache":
            self._record(Struck(condition, frozenset(), True, evicts=True))
        elif condition != NONE:
            self._record(Allowed(condition, 0, Recovered, inf, 0))  # from the beginning, because the first SAVE is slow too

    def _overrides(self) -> list[str]:
        lines = [line.split() for name in self._scenario.commands for line in COMMANDS[name].lines]
        return sorted({words[-1].partition("=")[0] for words in lines if "--set" in words})

    def _create_stacks(self) -> None:
        kinds = {accident.kind for accident in self._scenario.accidents}
        if self._sites.live.hosts:
            self._session.must_succeed(f"hosts join --stack {self._sites.live.name}")
        for site in self._sites.all:
            for make in (make for kind, make in DISKS.items() if kind in kinds):
                make(node.volume for node in make_plan(load_spec(site.spec, {}), site.name, addressing(1), site.owner).nodes)
            self._session.must_succeed(f"up {site.spec}")
            site.refresh()
        if self._sites.spare:
            self._session.must_succeed(f"up {self._sites.spare.spec}")

    def _write_first_keys(self) -> None:
        """Write the keys of a stack that has run for a while: every snapshot and the backup have them."""
        settings, site = self._scenario.settings, self._sites.live
        if "reshard-slowly" in self._scenario.commands:
            self._application.add_ballast()
        if self._modules:
            with contextlib.closing(_client_for_modules(site)) as client:
                self._modules.create(client, steps=30)
        self._first_keys = self._application.write(FIRST_KEYS)
        self._second = int(time.time()) + 1
        if len(self._first_keys) < FIRST_KEYS:
            raise NotPlayed(f"the new stack confirmed {len(self._first_keys)} of {FIRST_KEYS} keys")
        has_files = settings["persistence"] != "none"
        self._record(Confirmed(self._first_keys, in_every_copy=has_files))
        for one in self._sites.all if settings["persistence"] in ("rdb", "both") else ():
            _save_snapshots(one)
        self._session.make_backup()
        self._accidents.backed_up = self._first_keys if has_files and self._session.backup else frozenset()
        if "restore-second" in self._scenario.commands:
            time.sleep(max(0, self._second + EFFECT_SECONDS - time.time()))  # until the archive has that second
        commands = (f"*3\r\n$3\r\nSET\r\n${len(key)}\r\n{key}\r\n${len(VALUE)}\r\n{VALUE}\r\n" for key in self._first_keys)
        (site.folder / "first-keys.aof").write_bytes("".join(commands).encode())
        if any(accident.kind == "roll-back" for accident in self._scenario.accidents):
            self._accidents.snapshot_disks()

    def _write(self) -> None:
        keys = self._application.write()
        self._record(Confirmed(frozenset() if self._accidents.may_evict else keys))

    def _take(self, step: Step) -> None:
        match step:
            case Accident():
                self._strike(step)
            case Return():
                self._return(step.order)
            case Wait():
                self._wait(step)
            case Run():
                self._run(step)

    def _strike(self, accident: Accident, during: str = "") -> None:
        is_lagging, at = not self._is_calm and self._accidents.has_lagging_copy(), self._traffic.now()
        self._record(struck := self._accidents.strike(accident))
        is_exposed = bool(is_lagging or struck.destroyed or struck.evicts or self._has_lost_all_files(accident))
        # Only a running replica reveals a rolled-back disk (docs/limits.md). Confirmed keys must still come back from kept files.
        is_exposed |= accident.kind == "roll-back" and during in ("replace-nodes", "restart-nodes", "down-and-up")
        inventory = self._sites.live.known.inventory
        self._record(allowances.for_accident(accident, inventory, at, is_alone=self._is_calm, is_exposed=is_exposed))
        self._troubles.append(accident)
        self._is_calm = False

    def _has_lost_all_files(self, accident: Accident) -> bool:
        """Keys that a backup has are not destroyed, but the application's later writes are."""
        return accident.kind in LOSS_OF_FILES and not self._first_keys <= frozenset().union(*self._application.copies().values())

    def _return(self, order: str = "") -> None:
        """Without an order, only what no command can end is ended. The stack then has time to resume by itself, if it must."""
        self._accidents.bring_back(order) if order else self._accidents.relieve()
        if self._troubles:
            self._record(Returned(at := self._traffic.now()))
            self._record(allowed := allowances.for_return(self._troubles, at))
            if any(accident.kind in OF_NETWORK for accident in self._troubles):
                self._look_unless_served(at, allowances.RETURN_SECONDS)
                comes_true(lambda: allowed.pause == inf or self._traffic.is_served(at), PATIENCE_SECONDS, 0.3)
            if "forget-host" in self._scenario.commands:
                time.sleep(PATIENCE_SECONDS)  # nobody knows at once that a host is back
            self._troubles = []

    def _wait(self, step: Wait) -> None:
        site, began = self._sites.live, time.monotonic()
        inventory = site.known.inventory
        if inventory.topology in ("sentinel", "cluster") and inventory.replicas:
            if any(accident.kind in (*OF_NETWORK, "freeze-disk") for accident in self._troubles):
                time.sleep(failure_seconds(site) + 2)  # the old primary still answers
            comes_true(lambda: len(site.primaries()) >= len(inventory.shards), failure_seconds(site) + 6, 0.5)
        self._look_unless_served(self._traffic.now(), PAUSE_SECONDS)
        end = max(began + (LONG_SECONDS if step.is_long else PAUSE_SECONDS), self._application.expired_at)
        time.sleep(max(0, end - time.monotonic()))

    def _look_unless_served(self, since: int, seconds: float) -> None:
        """A user whose application complains runs `status`."""
        if not comes_true(lambda: self._traffic.is_served(since), seconds, 0.3):
            self._log(f"status: {json_object(self._session.look(self._sites.live)[1]).get('verdict')}")

    def _run(self, step: Run) -> None:
        command, sites, event = COMMANDS[step.command], self._sites, step.interruption
        hosts = sites.live.hosts
        names = {
            "stack": sites.live.name, "other": sites.other.name, "spare": sites.spare and sites.spare.name,
            "backup": self._session.backup, "second": self._second, "file": "first-keys.aof",
            "host": hosts and min(hosts.dead | hosts.unplugged, default="c"),
        }  # fmt: skip
        lines = [f"redis-topologies {line.format(**names)}" for line in command.lines]
        has_happened = False

        def interrupt(process_group: int) -> None:
            nonlocal has_happened
            has_happened, self._is_calm = True, False
            self._log(f"interruption: {event}")
            if isinstance(event, Accident):
                self._strike(event, during=step.command)
            else:
                os.killpg(process_group, signal.Signals[event.upper()])

        interruption = Interruption(interrupt, step.moment, command.shows_progress_by) if event else None
        left = self._run_lines(step.command, lines, interruption)
        if left and (has_happened or is_migration(left) or step.command == "rotate"):  # their errors ask for another run
            self._session.unfinished.append((step.command, left))
        if event and not has_happened:
            self._log("the command ended before its interruption")
            if isinstance(event, Accident):
                self._take(event)

    def _finish(self, name: str, lines: Sequence[str]) -> None:
        """A migration that has begun must be ended, so the user also follows the advice of its refusals."""
        for _ in range(3):
            if not is_migration(lines := self._run_lines(name, lines)):
                return
            refusal = next(event for event in reversed(self._session.history) if isinstance(event, Ran))
            for advice in [one for one in refusal.advice if is_action(one.command, ()) and not one.gives_up_data][:1]:
                self._session.type(advice.command, row=None, was_advised=True)

    def _run_lines(self, name: str, lines: Sequence[str], interruption: Interruption | None = None) -> list[str]:
        """Run the lines of a command up to the first that fails, and look for its effect. Returns the lines that are left."""
        command, before = COMMANDS[name], self._application.view()
        is_disturbed = False
        for place, line in enumerate(lines):
            ran = self._session.type(line, command.row, None if is_disturbed else interruption)
            is_disturbed |= ran.was_interrupted
            if ran.code != ExitCode.OK:
                return list(lines[place:])

        def has_effect() -> bool:
            return command.is_kept(Change(before, self._application.view(), ran.seconds, self._first_keys))

        is_in_view = self._sites.live.name in shlex.split(lines[-1])  # a promotion may have come before its second run
        if is_in_view and not is_disturbed and not comes_true(has_effect, EFFECT_SECONDS, 1):
            self._log(f"no effect: {replace(self._application.view(), keys=frozenset())}")
            self._session.history[self._session.history.index(ran)] = replace(ran, broken_promise=command.promise)
        return []

    def _recover(self) -> bool:
        """Follow the advice, and look at the result; returns whether `status` is ok."""

        def type_(advice: Advice) -> Ran:
            line = self._last_restore() if "--abandon" in advice.command else advice.command
            return self._session.type(line, None if advice.gives_up_data else "stop", was_advised=True)

        end = follow_advice(self._session.status, type_, time.sleep, [site.name for site in self._sites.all])
        is_migrating = self._session.is_migrating
        if end.problems or not is_migrating:
            self._sites.follow_promotion()
            self._session.connect()
            self._record(replace(end, at=self._traffic.now()))
        if not end.problems and not is_migrating:
            self._is_calm = True
            self._inspect()
        return not end.problems

    def _last_restore(self) -> str:
        """`--abandon` is advised for a user who cannot repeat this command."""
        lines = (event.command for event in reversed(self._session.history) if isinstance(event, Ran))
        return next(line for line in lines if shlex.split(line)[1] in ("replay", "restore"))

    def _inspect(self) -> None:
        since, found = self._traffic.now(), self._application.inspect(EFFECT_SECONDS)
        if not found.refusal and not comes_true(lambda: not self._traffic.complaint(since), PATIENCE_SECONDS, 0.3):
            found = replace(found, refusal=self._traffic.complaint(since))
        if self._modules and not found.refusal and self._first_keys <= owed_keys(self._session.history):
            with contextlib.closing(_client_for_modules(self._sites.live)) as client:
                found = replace(found, wrong_answers=tuple(self._modules.problems(client)))
        self._record(found)
        self._record(self._traffic.audit(reads=not found.refusal))


def _save_snapshots(site: Site) -> None:
    """A slow server is still saving when its reply times out."""
    names = [node.name for node in site.known.inventory.data_nodes]
    ask_each(site, names, "SAVE")
    if not comes_true(lambda: len(ask_each(site, names, "PING")) == len(names), PATIENCE_SECONDS, 0.3):
        raise NotPlayed("the first snapshots were not saved")


def _client_for_modules(site: Site):
    return application_client(site.known, protocol=2, decode_responses=True)
