"""Plays one scenario on real stacks, and returns its history."""

import os
import shlex
import shutil
import signal
import time
from collections.abc import Callable, Sequence
from dataclasses import fields, replace
from pathlib import Path

from tests.explore import disks
from tests.explore.accidents import Accidents
from tests.explore.application import VALUE, Application, ask_each, comes_true, has_aof
from tests.explore.commands import COMMANDS, Change
from tests.explore.history import Advice, Confirmed, Event, Keys, Probed, Ran, ReportedOk
from tests.explore.judges import judge
from tests.explore.scenario import Accident, Return, Run, Scenario, Step, Wait
from tests.explore.sites import Sites, declared_sites
from tests.explore.terminal import Interruption, Terminal, json_object
from tests.explore.user import Status, follow_advice
from tests.soak.resources import container_logs
from topologies.errors import ExitCode
from topologies.plan.addresses import addressing
from topologies.plan.nodes import make_plan
from topologies.spec.load import load_spec

FIRST_KEYS = 300
FAILOVER_SECONDS, PAUSE_SECONDS = 8, 1
EFFECT_SECONDS = 5
SURVIVAL_SECONDS = 45
"""Many times the bound of a failover, so that only a stack which stays down misses it."""


class NotPlayed(Exception):
    """The healthy stack with which a scenario begins could not be made."""


def play(scenario: Scenario, release: Path, folder: Path) -> list[Event]:
    """`folder` gets `log.txt`, and if a judge objects, the logs of all containers and of the toolkit."""
    began = time.monotonic()
    with (folder / "log.txt").open("w", buffering=1) as file, declared_sites(scenario, release) as sites:
        game = Game(scenario, sites, lambda text: print(f"[{time.monotonic() - began:5.1f}] {text}", file=file))
        is_clean = False
        try:
            game.play()
            is_clean = not judge(game.history)
        finally:
            if not is_clean:
                _save_logs(sites, folder)
    return game.history


def _save_logs(sites: Sites, folder: Path) -> None:
    for site in sites.all:
        for name, text in container_logs(site.name).items():
            (folder / f"{name}.log").write_text(text)
    for log in sites.live.folder.glob("user/redis-topologies/log/*.log"):
        shutil.copy(log, folder)


class Game:
    def __init__(self, scenario: Scenario, sites: Sites, log: Callable[[str], None]) -> None:
        self._scenario, self._sites, self._log = scenario, sites, log
        self._terminal = Terminal(sites, log)
        self._unfinished: list[tuple[str, list[str]]] = []
        """Commands that were interrupted, each with the lines that are left."""
        self._first_keys: Keys = frozenset()
        self._backup = ""
        self.history: list[Event] = []

    def play(self) -> None:
        self._create_stacks()
        settings = self._scenario.settings
        self._application = Application(self._sites, settings["expiring-keys"] == "on")
        self._accidents = Accidents(self._sites, self._application, settings["eviction"])
        self._write_first_keys()
        for step in self._scenario.steps:
            self._write()
            self._log(f"step: {step}")
            self._take(step)
        self._write()
        is_healthy = self._recover()
        while is_healthy and self._unfinished:  # every long operation promises to go on when it is run again
            self._run_lines(*self._unfinished.pop(0))
            is_healthy = self._recover()
        if is_healthy and not judge(self.history):
            self._probe()

    def _record(self, event: Event) -> None:
        self.history.append(event)
        if not isinstance(event, Ran):
            values = {field.name: getattr(event, field.name) for field in fields(event)}
            shown = (f"{name}={len(value) if isinstance(value, frozenset) else value}" for name, value in values.items())
            self._log(f"{type(event).__name__}: {', '.join(shown)}")

    def _create_stacks(self) -> None:
        for site in self._sites.all:
            if any(accident.kind == "fill-disk" for accident in self._scenario.accidents):
                plan = make_plan(load_spec(site.spec, {}), site.name, addressing(1), site.owner)
                disks.make_small(node.volume for node in plan.nodes)
            self._must_succeed(f"up {site.spec}")
            site.refresh()

    def _must_succeed(self, arguments: str) -> str:
        ran, output = self._terminal.type(f"redis-topologies {arguments}")
        if ran.code != ExitCode.OK:
            raise NotPlayed(f"`{ran.command}` ended with {ran.code}: {ran.text[-500:]}")
        return output

    def _write_first_keys(self) -> None:
        """Write the keys of a stack that has run for a while: every snapshot and the backup have them."""
        settings, site = self._scenario.settings, self._sites.live
        if "reshard-slowly" in self._scenario.commands:
            self._application.add_ballast()
        self._first_keys = self._application.write(FIRST_KEYS)
        if len(self._first_keys) < FIRST_KEYS:
            raise NotPlayed(f"the new stack confirmed {len(self._first_keys)} of {FIRST_KEYS} keys")
        has_files = settings["persistence"] != "none"
        self._record(Confirmed(self._first_keys, in_every_copy=has_files))
        for one in self._sites.all if settings["persistence"] in ("rdb", "both") else ():
            ask_each(one, [node.name for node in one.known.inventory.data_nodes], "SAVE")
        if settings["backups"] == "on":
            self._backup = json_object(self._must_succeed(f"backup create --stack {site.name} --no-digest --json"))["id"]
            self._accidents.backed_up = self._first_keys if has_files else frozenset()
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
                self._record(self._accidents.strike(step))
            case Return():
                self._accidents.bring_back(step.order)
            case Wait():
                self._wait()
            case Run():
                self._run(step)

    def _wait(self) -> None:
        site = self._sites.live
        inventory = site.known.inventory
        if inventory.topology in ("sentinel", "cluster") and inventory.replicas:
            comes_true(lambda: len(site.primaries()) >= len(inventory.shards), FAILOVER_SECONDS, 0.5)
        time.sleep(max(PAUSE_SECONDS, self._application.expired_at - time.monotonic()))

    def _run(self, step: Run) -> None:
        command, sites, event = COMMANDS[step.command], self._sites, step.interruption
        names = {"stack": sites.live.name, "other": sites.other.name, "backup": self._backup, "file": "first-keys.aof"}
        lines = [f"redis-topologies {line.format(**names)}" for line in command.lines]
        has_happened = False

        def interrupt(process_group: int) -> None:
            nonlocal has_happened
            has_happened = True
            self._log(f"interruption: {event}")
            if isinstance(event, Accident):
                self._take(event)
            else:
                os.killpg(process_group, signal.Signals[event.upper()])

        interruption = Interruption(interrupt, step.moment, command.shows_progress_by) if event else None
        if (left := self._run_lines(step.command, lines, interruption)) and has_happened:
            self._unfinished.append((step.command, left))
        if event and not has_happened:
            self._log("the command ended before its interruption")
            if isinstance(event, Accident):
                self._take(event)

    def _run_lines(self, name: str, lines: Sequence[str], interruption: Interruption | None = None) -> list[str]:
        """Run the lines of a command up to the first that fails, and look for its effect. Returns the lines that are left."""
        command, before = COMMANDS[name], self._application.view()
        is_disturbed = False
        for place, line in enumerate(lines):
            ran = self._type(line, None if is_disturbed else interruption)
            is_disturbed |= ran.was_interrupted
            if ran.code != ExitCode.OK:
                return list(lines[place:])

        def has_effect() -> bool:
            return command.is_kept(Change(before, self._application.view(), ran.seconds, self._first_keys))

        is_in_view = self._sites.live.name in shlex.split(lines[-1])  # a promotion may have come before its second run
        if is_in_view and not is_disturbed and not comes_true(has_effect, EFFECT_SECONDS, 1):
            self._log(f"no effect: {replace(self._application.view(), keys=frozenset())}")
            self.history[-1] = replace(ran, broken_promise=command.promise)
        return []

    def _type(self, line: str, interruption: Interruption | None = None, was_advised: bool = False) -> Ran:
        command = shlex.split(line)[1]
        self._accidents.is_down |= command == "down"
        ran, _ = self._terminal.type(line, interruption)
        self._accidents.is_down &= (command, ran.code) != ("up", ExitCode.OK)
        self._record(ran := replace(ran, was_advised=was_advised))
        for site in self._sites.all:
            site.refresh()
            if ran.code == ExitCode.OK and {"promote", site.name} <= set(shlex.split(line)):
                self._sites.live = site
        self._sites.follow_promotion()
        return ran

    def _recover(self) -> bool:
        """Follow the advice, and look at the result; returns whether `status` is ok."""

        def type_(advice: Advice) -> Ran:
            return self._type(advice.command, was_advised=True)

        end = follow_advice(self._status, type_, time.sleep, [site.name for site in self._sites.all])
        self._record(end)
        if not end.problems:
            self._sites.follow_promotion()
            self._record(self._application.inspect(EFFECT_SECONDS))
        return not end.problems

    def _status(self) -> Status:
        self._accidents.relieve()
        problems, kinds, advice = [], set(), []
        for site in sorted(self._sites.all, key=lambda site: site is not self._sites.live):
            writable = self._sites.writable()
            ran, output = self._terminal.type(f"redis-topologies status --stack {site.name} --json")
            self._record(ran)
            if ran.code == ExitCode.OK:
                self._record(ReportedOk(site.name, min(writable, self._sites.writable())))
            else:
                found = json_object(output).get("problems") or [{"kind": ran.code, "nodes": [], "text": ran.text.strip()}]
                problems += [f"{site.name}: {problem['text']}" for problem in found]
                kinds |= {f"{site.name} {problem['kind']} {problem['nodes']}" for problem in found}
                advice += ran.advice
        self._log("\n".join(("status:" if problems else "status: ok", *problems, *(f"-> {one.command}" for one in advice))))
        return Status(tuple(problems), frozenset(kinds), tuple(advice))

    def _probe(self) -> None:
        """Try the fault that the spec promises to survive: a lost primary, or else a restart from the append-only files."""
        site, served = self._sites.live, self._application.use()[0]
        inventory, writes = site.known.inventory, True
        if inventory.topology in ("sentinel", "cluster") and inventory.replicas:
            nodes = [inventory.node(max(site.primaries(), key=lambda node: node.keys).name)]
            fault = f"the loss of the primary {nodes[0].name}"
            writes = int(inventory.parameters["data"].get("min-replicas-to-write", 0)) < inventory.replicas
            self._accidents.kill(site, nodes)
        elif has_aof(site):
            fault = "a restart of all nodes"
            self._accidents.kill(site, inventory.data_nodes)
            for node in inventory.data_nodes:
                site.container(node.name).start()
        else:
            return
        failure = ""

        def has_survived() -> bool:
            nonlocal failure
            found, error = self._application.use(writes)
            failure = error or (f"{len(served - found)} keys are missing" if served - found else "")
            return not failure

        comes_true(has_survived, SURVIVAL_SECONDS, 0.5)
        self._record(Probed(fault, failure))
