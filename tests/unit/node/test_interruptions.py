"""The real scripts of a node are killed, and separately frozen, before and after each request and each write.

The other nodes carry on. An epoch has one winner, nobody demotes a newer primary, some node is always saved as primary, and no
acknowledged write is lost, as it would be on a blank or unconfirmed node or in a copy of one. Every guard is removed once, to see
that this test notices. `make check` interrupts where another node is changed; `--full` interrupts everywhere.
"""

import math
import re
import shutil
from collections.abc import Callable
from typing import NamedTuple

import pytest

from tests.unit.node.interruptions import FREEZE, KILL, OTHERS_STOP, Run, running
from tests.unit.node.simulated_stack import ANNOUNCEMENT_MS, DOWN_AFTER_MS, Violation
from topologies.plan.config_files import shared_files

ORDINARY_FAILOVER_MS = DOWN_AFTER_MS + ANNOUNCEMENT_MS + 1500
"""With the pace of the clients, and a handover's own time."""


def crash(run: Run) -> None:
    run.start_as_primary()
    run.begin()
    run.crash()
    run.run_until(run.has_ended)


def handover(run: Run) -> None:
    run.start_as_primary()
    run.begin()
    run.container.stop()
    run.run_until(run.has_ended)


def ask_for_switchover(run: Run, user: str = "admin") -> None:
    run.start_as_primary()
    run.begin()
    successor = min(server.address for server in run.stack.others)
    run.stack.own.request = f"id=7 addr=10.0.0.1:5 name=switchover:{successor} age=0 user={user} redir=-1"
    run.begin_tick()


def switchover(run: Run) -> None:
    ask_for_switchover(run)
    run.run_until(run.is_settled)


def stop_during_switchover(run: Run) -> None:
    ask_for_switchover(run)
    run.run_until(lambda: run.stack.own.paused_until > run.stack.now)
    run.container.stop()
    run.run_until(run.has_ended)


def unheard(scenario: Callable[[Run], None]) -> Callable[[Run], None]:
    def with_deaf_sentinels(run: Run) -> None:
        for sentinel in run.stack.sentinels.values():
            sentinel.ignores_hello = True
        scenario(run)

    return with_deaf_sentinels


def crash_after_promote(run: Run) -> None:
    """SENTINEL REMOVE has reset every epoch that a command shows."""
    for sentinel in run.stack.sentinels.values():
        sentinel.current_epoch = 7
    crash(run)


def lagging(scenario: Callable[[Run], None]) -> Callable[[Run], None]:
    def with_lagging_replica(run: Run) -> None:
        min(run.stack.others, key=lambda server: server.address).is_lagging = True
        scenario(run)

    return with_lagging_replica


def crowded(scenario: Callable[[Run], None]) -> Callable[[Run], None]:
    def with_growing_pool(run: Run) -> None:
        run.stack.own.is_full_while_paused = True
        scenario(run)

    return with_growing_pool


def handover_to_full_disk(run: Run) -> None:
    for server in run.stack.others:
        server.has_full_disk = True
    handover(run)


def start_after(milliseconds: int, change: Callable[[Run], None] = lambda _: None) -> Callable[[Run], None]:
    def start(run: Run) -> None:
        run.stack.own.is_up = False
        run.stack.advance(milliseconds)
        change(run)
        run.begin()
        run.start()
        run.run_until(run.is_settled)

    return start


def empty_volume(run: Run) -> None:
    shutil.rmtree(run.container.data)
    run.container.data.mkdir()
    run.stack.others[0].saved_follows = None  # no file names a primary, and the scripts are not to blame


def close_for_restore(run: Run) -> None:
    run.stack.is_closed_for_restore = True
    for marker in ("fenced", "restored"):
        (run.container.data / marker).write_text("backup-1\n")


class Scenario(NamedTuple):
    play: Callable[[Run], None]
    topologies: str
    says: str
    """In the log of a run without an interruption."""
    longest_outage_ms: float = math.inf
    undisturbed_outage_ms: float = math.inf


ALL = "replication sentinel cluster"
SCENARIOS = {
    "crash": Scenario(crash, "sentinel cluster", r"took over after \d{1,3} ms", ORDINARY_FAILOVER_MS),
    "crash after promote": Scenario(crash_after_promote, "sentinel", r"took over after \d{1,3} ms", ORDINARY_FAILOVER_MS),
    "crash unheard": Scenario(unheard(crash), "sentinel", "ignored the announcement", ORDINARY_FAILOVER_MS),
    "crash with lag": Scenario(lagging(crash), "sentinel", "took over"),
    "handover": Scenario(handover, ALL, "(?s)handed over.*status 0"),
    "handover unheard": Scenario(unheard(handover), "sentinel", "handed over", undisturbed_outage_ms=ANNOUNCEMENT_MS + 1000),
    "handover to a full disk": Scenario(handover_to_full_disk, "replication", "could not save its role"),
    "switchover": Scenario(switchover, "sentinel", "handed over to .*106 on request", undisturbed_outage_ms=1000),
    "switchover unheard": Scenario(unheard(switchover), "sentinel", "on request", undisturbed_outage_ms=ANNOUNCEMENT_MS + 1000),
    "switchover with lag": Scenario(lagging(switchover), "sentinel", "has failed, because .* did not catch up"),
    "crowded switchover": Scenario(crowded(switchover), "sentinel", "handed over .* on request", undisturbed_outage_ms=1000),
    "crowded switchover with lag": Scenario(crowded(lagging(switchover)), "sentinel", "did not catch up"),
    "crowded handover": Scenario(crowded(handover), "replication sentinel", "(?s)handed over.*status 0"),
    "start": Scenario(start_after(1000), ALL, "still primary"),
    "start in a failover": Scenario(start_after(DOWN_AFTER_MS + 200), "sentinel", ""),
    "start replaced": Scenario(start_after(2 * DOWN_AFTER_MS), ALL, ""),
    "start blank": Scenario(start_after(1000, empty_volume), "replication sentinel", ""),
    "start in a restore": Scenario(start_after(1000, close_for_restore), "sentinel", "applications are kept out"),
}
CASES = [(name, topology) for name, scenario in SCENARIOS.items() for topology in scenario.topologies.split()]


def play(folder, name: str, topology: str, **options) -> Run:
    scenario = SCENARIOS[name]
    with running(folder, topology, **options) as run:
        scenario.play(run)
        run.check()
        if run.stack.longest_outage_ms > scenario.longest_outage_ms:
            raise Violation(f"slower than the ordinary failover: {run.stack.longest_outage_ms} ms")
        if not run.point and run.stack.longest_outage_ms > scenario.undisturbed_outage_ms:
            raise Violation(f"slower than it must be: {run.stack.longest_outage_ms} ms")
        assert run.is_interrupted if run.point else re.search(scenario.says, run.container.log)
    return run


_points: dict[tuple[str, str], dict[str, str]] = {}


def points_of(folder, name: str, topology: str, pattern: str = "", fault: str | None = None) -> list[str]:
    """Kills that leave the same files and roles are tried once."""
    if (name, topology) not in _points:
        _points[name, topology] = play(folder, name, topology).points
    found = {
        state if fault == KILL else point: point for point, state in _points[name, topology].items() if re.search(pattern, point)
    }
    assert found
    return [f"{re.escape(point)}$" for point in found.values()]


@pytest.mark.parametrize(("name", "topology"), CASES)
def test_without_an_interruption(tmp_path, name, topology):
    points_of(tmp_path, name, topology)


@pytest.mark.default_shell
@pytest.mark.parametrize(
    ("name", "topology", "fault", "pattern"),
    [
        ("crash", "sentinel", FREEZE, "^(before|after) commit"),
        ("crash", "sentinel", KILL, "^after commit.*NO ONE"),
        ("crash", "cluster", FREEZE, "^before connect"),
        ("handover", "sentinel", FREEZE, "commit.*NO ONE"),
        ("switchover", "sentinel", FREEZE, "^(before|after) commit"),
        ("switchover", "sentinel", KILL, "^after commit"),
        ("handover", "replication", FREEZE, "^before connect"),
        ("handover", "replication", KILL, "^after commit"),
        ("handover", "replication", OTHERS_STOP, "commit.*NO ONE"),
    ],
)
def test_interrupted_where_another_node_changes(tmp_path, name, topology, fault, pattern):
    for point in points_of(tmp_path, name, topology, pattern):
        play(tmp_path, name, topology, fault=fault, point=point)


@pytest.mark.full
@pytest.mark.default_shell
@pytest.mark.parametrize("fault", [KILL, FREEZE, OTHERS_STOP])
@pytest.mark.parametrize(("name", "topology"), CASES)
@pytest.mark.only_with(lambda name, fault: fault != OTHERS_STOP or name == "handover")
@pytest.mark.only_with(lambda name: "crowded" not in name)  # a job that has lost its connection cannot open another one
@pytest.mark.only_with(lambda name, fault: fault != KILL or "full disk" not in name)  # the next start must follow that primary
def test_interrupted_everywhere(tmp_path, name, topology, fault):
    for point in points_of(tmp_path, name, topology, fault=fault):
        play(tmp_path, name, topology, fault=fault, point=point)


def test_a_stop_lets_a_switchover_finish_and_holds_no_second_election(tmp_path):
    with running(tmp_path, "sentinel") as run:
        stop_during_switchover(run)
        assert run.stack.own.follows == run.stack.primary.address
        assert run.container.log.count("was promoted in epoch") == 1
        run.check()


@pytest.mark.parametrize("pattern", ["CLIENT PAUSE", "is-master-down-by-addr .* 1 id-", "commit .*REPLICAOF .*UNPAUSE"])
def test_writes_return_after_the_job_of_a_switchover_has_died(tmp_path, pattern):
    with running(tmp_path, "sentinel") as run:
        ask_for_switchover(run)
        run.run_until(lambda: any(re.search(pattern, str(step)) for step in run.container.steps.values()))
        run.kill_beside_server("serve_switchover")
        run.tick()
        run.tick()  # the sentinels may have closed the connection that the first one held
        run.check()
        assert run.stack.own.paused_until <= run.stack.now


def test_an_application_cannot_ask_for_a_switchover(tmp_path):
    with running(tmp_path, "sentinel") as run:
        ask_for_switchover(run, user="app")
        run.run_until(run.is_settled)
        assert (run.stack.primary, run.stack.own.paused_until) == (run.stack.own, 0)


def test_a_request_that_the_command_withdraws_first_pauses_nothing(tmp_path):
    with running(tmp_path, "sentinel") as run:
        ask_for_switchover(run)
        run.run_until(lambda: any("CLIENT KILL ID" in str(step) for step in run.container.steps.values()))
        run.stack.own.request = None
        run.run_until(run.is_settled)
        assert (run.stack.primary, run.stack.own.paused_until) == (run.stack.own, 0)


class Guard(NamedTuple):
    """With `replacement` for `text`, the scenario breaks a rule. Without a `text`, the replacement redefines a function."""

    text: str
    replacement: str
    scenario: str
    topology: str
    violation: str
    fault: str | None = None
    point: str | None = None


NEW_CONNECTION = """change() { local to=$1 check=$3; shift 3; $check "$to" &&
    printf '%s\\n' "$@" | ask admin "$to" 1 >/dev/null; }"""
GUARDS = {
    "a repointed replica still follows this node":
        Guard("", "needs_repointing() { :; }", "crash", "sentinel", "demoted", FREEZE, "after request.*106 ROLE"),
    "the connection is older than the check":
        Guard("", NEW_CONNECTION, "crash", "sentinel", "beside", FREEZE, "before batch.*NO ONE"),
    "a check expires":
        Guard("", "is_fresh() { :; }", "handover", "cluster", "deposed", FREEZE, "after request.*106 ROLE #2"),
    "a forced election is for a replica of this node":
        Guard('"is_synced $last_history $last_offset"', "true", "crash", "cluster", "deposed", FREEZE, "after batch.*108"),
    "a planned election is for a replica of this node":
        Guard("follows_me 'CLUSTER FAILOVER'", "true 'CLUSTER FAILOVER'", "handover", "cluster", "deposed",
              FREEZE, "after.*106 CONFIG"),
    "a promotion under Sentinel is checked":
        Guard("", "may_promote() { :; }", "crash", "sentinel", "beside", FREEZE, r"after batch \S+\.5 .* 1 id-"),
    "a promotion without Sentinel is checked":
        Guard("", "may_succeed() { :; }", "handover", "replication", "beside", FREEZE, "after commit.*REPLICAOF 10"),
    "sentinels vote for themselves":
        Guard("", "request_vote() { voter_view $1 $3 $2 script; }", "crash unheard", "sentinel", "slower|no single primary"),
    "an announcement is confirmed":
        Guard(' | grep -xF "$successor"', "", "handover unheard", "sentinel", "slower"),
    "the successor has the last writes":
        Guard('[ "$offset" -ge "$last_offset" ] || flaw=offset:$offset', "offset=0", "crash with lag", "sentinel", "lost"),
    "writes stay paused":
        Guard("", "PAUSE_MS=6000", "handover", "replication", "lost", FREEZE, "after commit.*NO ONE"),
    "a switchover ends its pause":
        Guard("", "resume_writes() { rm $SWITCHING; }", "switchover with lag", "sentinel", "no single primary"),
    "a switchover holds its connection":
        Guard("", "send_held() { printf '%s\\n' \"$@\" | me >/dev/null; }", "crowded switchover with lag", "sentinel",
              "no single primary"),
    "sentinels are asked only while they name this node":
        Guard("in busy*) return 1 ;; '')", "in '')", "handover unheard", "sentinel", "deposed",
              FREEZE, r"after batch \S+\.5 .* 0 nobody .*#2"),
    "a promotion is saved at once":
        Guard("'REPLICAOF NO ONE' 'CONFIG REWRITE'", "'REPLICAOF NO ONE'", "handover", "replication",
              "saved as a replica", OTHERS_STOP, "after commit.*NO ONE"),
    "the successor is saved first":
        Guard("NO ONE' 'CONFIG REWRITE' || return", "NO ONE' 'CONFIG REWRITE'", "handover to a full disk", "replication",
              "saved as a replica"),
    "a returning primary is held":
        Guard("", "hold_line() { :; }", "start in a failover", "sentinel", "lost"),
    "a blank node is no primary":
        Guard("role_line=$FOLLOW_NOBODY", "role_line=''", "start blank", "sentinel", "lost"),
    "a restore keeps applications out":
        Guard("aclfile %s/fenced.acl", "aclfile %s/active.acl", "start in a restore", "sentinel", "during a restore"),
}  # fmt: skip


@pytest.mark.default_shell
@pytest.mark.parametrize("name", GUARDS)
def test_a_missing_guard_is_noticed(tmp_path, name):
    guard, scripts = GUARDS[name], shared_files()
    if guard.text:
        assert sum(text.count(guard.text) for text in scripts.values()) == 1
        scripts = {path: text.replace(guard.text, guard.replacement) for path, text in scripts.items()}
    else:
        scripts["scripts/load.sh"] += f"{guard.replacement}\n"
    with pytest.raises(Violation, match=guard.violation):
        play(tmp_path, guard.scenario, guard.topology, scripts=scripts, fault=guard.fault, point=guard.point)
