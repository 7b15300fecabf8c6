import pytest

from tests.explore.history import Advice, Ran
from tests.explore.judges import MOST_ADVISED
from tests.explore.user import Status, follow_advice, is_action
from tests.live.docker_hosts import HOSTS

UP, REPAIR = Advice("redis-topologies up --stack shop"), Advice("redis-topologies repair --stack shop")
TAKEOVER = Advice("redis-topologies switchover --stack shop --accept-loss", gives_up_data=True)
OK = Status()


def trouble(kind, *advice):
    return Status((kind,), frozenset({kind}), advice)


def play(status, reactions, heals_after=None):
    """`reactions` maps (status, advice) to the exit code, the advice of the refusal, and the next status."""
    typed, slept = [], []

    def look():
        return OK if heals_after is not None and len(slept) >= heals_after else status

    def type_(advice):
        nonlocal status
        typed.append(advice)
        code, more, status = reactions[status, advice]
        return Ran(advice.command, code, advice=more)

    return follow_advice(look, type_, slept.append, ["shop"]).problems, typed


def test_data_is_given_up_last() -> None:
    down = trouble("down", TAKEOVER, UP)
    assert play(down, {(down, UP): (10, (), down), (down, TAKEOVER): (0, (), OK)}) == ((), [UP, TAKEOVER])


def test_the_user_waits_before_giving_up_data() -> None:
    assert play(trouble("down", TAKEOVER), {}, heals_after=3) == ((), [])


def test_a_refused_command_is_tried_again_after_the_one_that_it_advised() -> None:
    before, after = trouble("down", UP), Status(("still down",), frozenset({"down"}), (UP,))
    reactions = {(before, UP): (10, (REPAIR,), before), (before, REPAIR): (0, (), after), (after, UP): (0, (), OK)}
    assert play(before, reactions) == ((), [UP, REPAIR, UP])


def test_all_steps_of_a_refusal_are_taken_before_the_refused_command_runs_again() -> None:
    join = Advice("redis-topologies hosts join --stack shop", is_sequel=True)
    before, after = trouble("down", UP), Status(("still down",), frozenset({"down"}), (UP,))
    reactions = {
        (before, UP): (10, (REPAIR, join), before),
        (before, REPAIR): (0, (), before),
        (before, join): (0, (), after),
        (after, UP): (0, (), OK),
    }
    assert play(before, reactions) == ((), [UP, REPAIR, join, UP])


def test_a_command_that_asks_for_consent_is_not_repeated_without_it() -> None:
    consent = Advice(f"{REPAIR.command} --accept-loss", gives_up_data=True)
    before, after = trouble("down", REPAIR, consent), trouble("partly repaired", REPAIR, consent)
    reactions = {(before, REPAIR): (10, (consent,), after), (after, consent): (0, (), OK)}
    assert play(before, reactions) == ((), [REPAIR, consent])


def test_a_circle_ends() -> None:
    down = trouble("down", UP)
    assert play(down, {(down, UP): (10, (REPAIR,), down), (down, REPAIR): (10, (UP,), down)}) == (("down",), [UP, REPAIR])


def test_a_success_that_changes_nothing_is_not_repeated() -> None:
    down = trouble("down", UP)
    assert play(down, {(down, UP): (0, (), down)}) == (("down",), [UP])


def test_a_busy_stack_is_asked_again_but_not_for_ever() -> None:
    down = trouble("down", UP)
    assert play(down, {(down, UP): (75, (), down)}) == (("down",), [UP] * (MOST_ADVISED + 2))


@pytest.mark.parametrize(
    ("command", "expected"),
    [
        ("redis-topologies repair --stack shop", True),
        ("redis-topologies repair --stack shop --dry-run", False),
        ("redis-topologies status --stack shop", False),
        ("redis-topologies cli CLIENT KILL TYPE normal --stack shop", True),
        ("redis-topologies cli ROLE --stack shop", False),
        ("docker start redis-shop-node-1", True),
        ("docker system prune", False),
        pytest.param(f"docker -H {HOSTS['c']['docker']} swarm leave --force", True, id="a host of this worker"),
        ("docker swarm leave --force", False),
    ],
)
def test_only_commands_that_change_the_stack_are_run(command, expected) -> None:
    assert is_action(command, ["shop"]) == expected
