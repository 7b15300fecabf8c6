"""The judge of sessions."""

from concurrent.futures import ThreadPoolExecutor
from types import SimpleNamespace

from tests.unit.drills.workloads.judging import broken, event, judged
from tests.unit.drills.workloads.test_player import recorded, settings_for
from topologies.drills.judge.verdict import Verdict
from topologies.drills.workloads.player import Instance
from topologies.drills.workloads.session_store import SessionPlayer


def test_sessions_that_are_there_until_their_logout_pass() -> None:
    events = [
        event("start", "a", 1), event("seen", "a", 2, value=1), event("logout", "a", 3), event("after", "a", 4, value=0),
        event("start", "b", 1), event("seen", "b", 19, value=1),
    ]  # fmt: skip
    assert judged("session", events).verdict is Verdict.TRUE


def test_a_session_that_is_gone_without_a_logout_is_lost() -> None:
    assert broken(judged("session", [event("start", "a", 1), event("seen", "a", 2, value=0)])) == {"lost"}


def test_a_session_missing_while_its_logout_is_under_way_is_not_lost() -> None:
    events = [event("start", "a", 1), event("logout", "a", 2, 3), event("seen", "a", 2.5, value=0)]
    assert judged("session", events).verdict is Verdict.TRUE


def test_a_session_that_comes_back_after_its_logout_is_found() -> None:
    events = [event("start", "a", 1), event("logout", "a", 2), event("after", "a", 3, value=1)]
    assert broken(judged("session", events)) == {"back after logout"}


def test_instances_that_log_out_at_the_same_time_never_get_the_same_session() -> None:
    player = SessionPlayer("session", settings_for())
    sessions = [str(number) for number in range(2000)]
    player.logged_in = list(sessions)

    def take(_instance: int) -> list[str]:
        return [session for session in sessions if player.claim(session)]

    with ThreadPoolExecutor(8) as pool:
        taken = [session for part in pool.map(take, range(8)) for session in part]
    assert sorted(taken) == sorted(sessions)


def test_a_lost_session_is_noticed_although_its_logout_comes_next() -> None:
    player = SessionPlayer("session", settings_for())
    player.logged_in = ["lost"]
    instance = Instance(player, 1)
    instance.state = SimpleNamespace(access=lambda *_: None, logout=lambda _: None)
    instance.random.random = lambda: 0.2  # chooses a logout
    player.step(instance)
    assert [(found.verb, found.value) for found in recorded(player)] == [("seen", 0), ("logout", 0)]


def test_other_requests_can_overlap_a_logout():
    """Otherwise the careless version never writes a session back after its logout."""
    player, still_offered = SessionPlayer("session", settings_for()), []
    player.logged_in = ["a"]
    instance = Instance(player, 1)
    instance.state = SimpleNamespace(access=lambda *_: still_offered.extend(player.logged_in), logout=lambda _: None)
    instance.random.random = lambda: 0.2  # chooses a logout
    player.step(instance)
    assert (still_offered, player.logged_in, player.logged_out) == (["a"], [], ["a"])
