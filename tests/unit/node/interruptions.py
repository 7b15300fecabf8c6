"""One run of a node's scripts through a scenario, with one interruption, and the rules that must hold afterwards."""

import contextlib
import os
import re
import shutil
import signal
import time
from collections import Counter
from collections.abc import Callable, Iterator
from pathlib import Path

from tests.unit.node.simulated_stack import NOBODY, SimulatedStack, Violation
from tests.unit.node.stepped_container import HANG_SECONDS, Step, SteppedContainer
from topologies.plan.addresses import addressing
from topologies.plan.config_files import shared_files, stack_files
from topologies.plan.nodes import make_plan
from topologies.security.acl_rules import DATA_NODES
from topologies.spec.fields.stack import Spec

KILL, FREEZE, OTHERS_STOP = "kill", "freeze", "the others stop"
FREEZE_MS, RESTART_MS, REQUEST_MS, LONGEST_SLEEP_MS, LIMIT_MS = 10_000, 1000, 2, 1000, 90_000
PACED_BY_TEST = "record_offsets"
"""The last task, whose name the watcher's own steps have too. The sleeps of both end only in `Run.tick`."""


class Run:
    """`points` are those that the run has passed since `begin`, such as "before request itself ROLE #2", with
    what a kill would leave there. It meets the `fault` at the first one that matches the pattern `point`.
    """

    def __init__(self, folder: Path, topology: str, scripts: dict[str, str], fault: str | None, point: str | None):
        spec = Spec.model_validate({"topology": topology, "replicas": 2, "replication": {"min_replicas_to_write": 0}})
        plan = make_plan(spec, "shop", addressing(7), "0123456789ab")
        name = plan.data_nodes[0].name
        files = stack_files(plan, dict.fromkeys(DATA_NODES, "secret"))
        own_files = {path: text for path, text in files.items() if path.partition("/")[0] in (name, "data")}
        self.container = SteppedContainer(folder, name, scripts | own_files, os.environ["PATH"])
        self.stack = SimulatedStack(plan, self.container.data)
        self.fault, self.point, self.points = fault, point, {}
        self.is_interrupted = False
        self._has_begun, self._has_asked_others, self._server_pid = False, False, None
        self._seen, self._sleeps = Counter(), Counter()
        self.stack.advance(2000)
        self.stack.write_role()

    def start(self) -> None:
        self.stack.own.is_up = False
        self.container.set_clock(self.stack.now)
        self.container.start()

    def start_as_primary(self) -> None:
        self.start()
        self.run_until(self.is_settled)
        self.stack.advance(1000)
        self.tick()
        self.stack.longest_outage_ms = 0

    def tick(self) -> None:
        """Let the watcher and the sampler take one turn."""
        self.begin_tick()
        self.run_until(self.is_idle)

    def begin_tick(self) -> None:
        for step in [step for step in self.container.steps.values() if step.task == PACED_BY_TEST]:
            self.container.reply(step)

    def begin(self) -> None:
        self._has_begun = True
        (self.container.root / "interruptible").touch()

    def crash(self) -> None:
        os.kill(self._server_pid, signal.SIGKILL)

    def kill_beside_server(self, *names: str) -> None:
        pids = {step.pid for step in self.container.steps.values() if step.task in names}
        for pid in pids | {int((self.container.root / "tmp/node" / name).read_text()) for name in names}:
            os.kill(pid, signal.SIGKILL)
        self.container.run_until_blocked()

    def is_idle(self) -> bool:
        return all(step.task == PACED_BY_TEST and step.kind == "sleep" for step in self.container.steps.values())

    def is_settled(self) -> bool:
        return self.stack.own.is_up and self.is_idle()

    def has_ended(self) -> bool:
        """After a kill, Docker starts the container again."""
        return self.is_settled() if self.is_interrupted and self.fault == KILL else not self.container.is_running

    def run_until(self, condition: Callable[[], bool]) -> None:
        limit, deadline = self.stack.now + LIMIT_MS, time.monotonic() + HANG_SECONDS
        while True:
            if self.container.is_running and self._server_pid not in self.container.run_until_blocked():
                self.stack.own.is_up = False
            if condition():
                return
            if self.stack.now > limit or time.monotonic() > deadline:
                raise Violation(f"the scripts never finish: {', '.join(map(str, self.container.steps.values()))}")
            if not self._take_steps():
                self._sleep()

    def _take_steps(self) -> bool:
        # A client connects before the script looks for its connection.
        steps = sorted((step for step in self.container.steps.values() if step.kind != "sleep"), key=str)
        if not steps:
            return False
        self.stack.advance(REQUEST_MS)
        replies = []
        for step in steps:
            if not self._pass(step, is_after=step.kind == "written"):
                return True
            replies.append(self._perform(step))
            if step.kind not in ("write", "written") and not self._pass(step, is_after=True):
                return True
        self.container.set_clock(self.stack.now)
        for step, reply in zip(steps, replies, strict=True):
            self.container.reply(step, reply)
        return True

    def _sleep(self) -> None:
        """A sleep that is repeated takes longer each time, which saves most polls."""
        sleepers = [step for step in self.container.steps.values() if step.task != PACED_BY_TEST]
        for step in sleepers:
            if not step.due_ms:
                self._sleeps[step.pid, str(step)] += 1
                wanted = round(float(step.words[0]) * 1000)
                longer = min(LONGEST_SLEEP_MS, wanted * 4 ** (self._sleeps[step.pid, str(step)] - 1))
                step.due_ms = self.stack.now + max(wanted, longer)
        if not self.container.is_running:
            self.stack.advance(RESTART_MS)
            self.start()
        if not sleepers:
            return
        first = min(sleepers, key=lambda step: (step.due_ms, step.task))
        self.stack.advance(max(0, first.due_ms - self.stack.now))
        self.container.set_clock(self.stack.now)
        self.container.reply(first)

    def _perform(self, step: Step) -> str:
        stack, (address, *words) = self.stack, step.words
        server = stack.own if address == NOBODY else stack.servers.get(address)
        self._has_asked_others |= step.kind == "request" and address != NOBODY
        if server and step.kind in ("request", "batch", "connect") and not stack.accepts_connections(server):
            return ""
        match step.kind:
            case "serve":
                self._server_pid, self._has_asked_others = step.pid, False
                stack.start_own_server()
            case "request":
                return stack.ask(address, words)
            case "batch":
                return "".join(stack.ask(address, line.split()) for line in words)
            case "connect":
                server.clients[step.pid] = words[0].split()[-1]
            case "commit" if server.answers and server.clients.pop(step.pid, None):
                replies = [stack.ask(address, line.split()) for line in words]
                errors = 0 if "MULTI" in words else sum(reply.startswith("ERR") for reply in replies)
                return f"errors: {errors}, replies: {len(words) + 1}\n"
        return ""

    def _pass(self, step: Step, is_after: bool) -> bool:
        """Interrupt the run if this is its point. False if the scripts were killed."""
        if not self._has_begun or self.is_interrupted or step.task == PACED_BY_TEST:
            return True
        text = _without_names(step)
        self._seen[text, is_after] += 1
        point = f"{'after' if is_after else 'before'} {text} #{self._seen[text, is_after]}"
        if self.point is None:
            self.points[point] = self._lasting_state()
        if self.point is None or not re.match(self.point, point):
            return True
        self.is_interrupted = True
        (self.container.root / "interruptible").unlink()
        self.stack.offer_writes()
        if self.fault == KILL:
            self.container.kill()
            self.stack.own.is_up = False
        elif self.fault == FREEZE:
            self._freeze(step if is_after else None)
        else:
            for server in self.stack.others:
                server.is_up = False
        return self.fault != KILL

    def _lasting_state(self) -> str:
        stack = self.stack
        files = [(path, path.stat().st_mtime_ns) for path in sorted(self.container.data.rglob("*"))]
        servers = [(server.follows, server.saved_follows, server.writes) for server in stack.servers.values()]
        return repr((files, servers, [(each.primary, each.vote) for each in stack.sentinels.values()], stack.now // RESTART_MS))

    def _freeze(self, done: Step | None) -> None:
        stack, own = self.stack, self.stack.own
        # What docs/decisions/node-supervisor.md names as not covered: what a confirmed primary acknowledges on waking, and
        # commands that no closed connection stops, between their check and their sending. Here those are lost instead.
        own.has_stalled = self._has_asked_others and stack.now >= own.paused_until
        for step in self.container.steps.values():
            if step.kind == "commit" and step is not done and not stack.sentinels:
                stack.servers[step.words[0]].clients.pop(step.pid, None)
            if "SENTINEL FAILOVER" in str(step) and step is not done:
                step.kind = "lost"
            if step.words[1:] in (["CLIENT", "UNPAUSE"], ["CLIENT UNPAUSE"]) and step is not done:
                own.has_stalled = True  # as if it had stalled an instant later
        own.is_frozen = True
        stack.advance(FREEZE_MS)
        own.is_frozen = False
        stack.offer_writes()

    def check(self) -> None:
        """The rules that the stack does not check by itself at every instant."""
        stack = self.stack
        if complaints := [line for line in self.container.log.splitlines() if " start.sh[" not in line and line != "Killed"]:
            raise Violation(f"the shell complains: {complaints}")
        if self.is_interrupted and self.fault == OTHERS_STOP:
            primaries = [server for server in stack.servers.values() if server.saved_follows is None]
        else:
            stack.advance(2 * FREEZE_MS)
            primaries = [server for server in stack.servers.values() if server.is_up and server.follows is None]
            primaries = [server for server in primaries if server is stack.primary or not server.has_stalled]
            if len(primaries) != 1 or not (stack.takes_writes(primaries[0]) or stack.is_closed_for_restore):
                raise Violation(f"no single primary takes writes: {[server.address for server in primaries]}")
        if lost := [write for write in stack.acknowledged if all(write not in primary.writes for primary in primaries)]:
            raise Violation(f"acknowledged writes are lost: {lost}")


def _without_names(step: Step) -> str:
    """The same text in every run."""
    words = step.words[:1] if step.kind == "connect" else step.words
    text = " ".join(["write" if step.kind == "written" else step.kind, *words]).replace(NOBODY, "itself")
    return text.partition("/data/kept/")[0].partition("/data/histories/")[0]


@contextlib.contextmanager
def running(folder: Path, topology: str, scripts=None, fault=None, point=None) -> Iterator[Run]:
    run = Run(folder / "root", topology, scripts or shared_files(), fault, point)
    try:
        yield run
    except AssertionError as error:
        error.add_note(f"{fault} {point}\n{run.container.log}")
        raise
    finally:
        run.container.kill()
        shutil.rmtree(run.container.root)
