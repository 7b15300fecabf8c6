"""Every option of `reshard` has an effect, or is refused."""

import io
from dataclasses import replace

import pytest
from typer.testing import CliRunner

from tests.unit.observations import inventory_of
from topologies.commands.reshard import app, confirm_cost, limits, plan_json
from topologies.errors import UsageError
from topologies.operations.reshard.cost import estimated_seconds
from topologies.operations.reshard.proposal import Proposal
from topologies.operations.reshard.slot_groups import groups_of
from topologies.operations.reshard.slot_plan import Move
from topologies.operations.reshard.throttle import Limits
from topologies.provision.lifecycle.confirmation import Declined
from topologies.remedies import Remedy, advised
from topologies.servers.slot_keys import Size

MOVE = Move("a", "x", tuple(range(100)))
SIZES = dict.fromkeys(MOVE.slots, Size(1, 100_000))


def test_a_limit_makes_slots_move_key_by_key():
    assert [limits(*given).needs_key_by_key for given in ((None, None), (2, None), (None, 0.2))] == [False, True, True]


def test_sources_share_the_rate_of_their_target():
    moves = [MOVE, Move("b", "x", (100,)), Move("c", "y", (101,))]
    assert [Limits(bytes_per_second=10).of_source(name, moves).bytes_per_second for name in "abc"] == [5, 5, 10]


def test_a_rate_shows_in_the_estimate_and_keeps_slots_half_moved_no_longer():
    assert estimated_seconds([MOVE], SIZES, "keys", 200_000) == pytest.approx(50, abs=1)
    assert {len(group.slots) for group in groups_of([MOVE], SIZES, 200_000)} == {4}


@pytest.mark.parametrize("option", [["--dry-run"], ["--rate-mb", "1"], ["--weights", "1=2"], ["--way", "keys"]])
def test_an_option_before_a_subcommand_is_not_ignored(option):
    with pytest.raises(UsageError, match=f"{option[0]} before `resume` would have no effect"):
        CliRunner().invoke(app, [*option, "resume"], catch_exceptions=False)


class Terminal(io.StringIO):
    def isatty(self):
        return True


def emptying(count):
    """A plan in which one of `count` shards gives its slots away."""
    owners = {slot: f"node-{slot + 1}-1" for slot in range(count)}
    return Proposal("", "keys", owners, (Move("node-1-1", "node-2-1", (0,)),), {}, (), {}, 0.0, ())


def test_a_script_is_warned_of_a_move_that_ends_failover(capsys):
    confirm_cost(inventory_of("cluster", shards=4), emptying(4), yes=False)
    assert capsys.readouterr().err == ""
    confirm_cost(inventory_of("cluster"), emptying(3), yes=False)
    assert capsys.readouterr().err.startswith("warning: only 2 shards will own slots")


def test_a_person_is_asked(monkeypatch):
    monkeypatch.setattr("sys.stdin", Terminal("n\n"))
    monkeypatch.setattr("sys.stderr", Terminal())
    confirm_cost(inventory_of("cluster"), emptying(3), yes=True)
    with pytest.raises(Declined):
        confirm_cost(inventory_of("cluster"), emptying(3), yes=False)


def test_the_problems_of_a_plan_are_texts_in_json():
    proposal = replace(emptying(4), sizes=SIZES, problems=(advised("node-2-1 refuses writes", Remedy.UP("shop")),))
    assert plan_json(proposal)["problems"] == ["node-2-1 refuses writes; run `redis-topologies up --stack shop`"]
