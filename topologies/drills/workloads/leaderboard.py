"""Players of a game get points. Some operations are delivered twice, as message queues do.

Events:
    add    subject: board/player, value: points, other: number of the operation
    again  the same operation, delivered a second time
    final  subject: board/player, value: points at the end
"""

from collections import defaultdict
from typing import TYPE_CHECKING, Any

from topologies.drills.workloads.judgement import EXAMPLES, Facts, Finding, limit, lost, nearest_to_faults, unknown
from topologies.drills.workloads.player import Instance, Player
from topologies.drills.workloads.workload import Workload
from topologies.recipes.leaderboard import Leaderboard
from topologies.recipes.request import Client, NoCommonSlot
from topologies.util.plural import plural

if TYPE_CHECKING:
    from topologies.stack.inventory import Inventory

BOARDS = 3
REPEAT_CYCLE = 8
MAX_PLAYERS = 100


class LeaderboardPlayer(Player):
    steps_per_second = 12

    def board(self, client: Client, name: str) -> Any:
        return Leaderboard(client, name, self.wait, self.prefix)

    def start_instance(self, instance: Instance) -> Any:
        return [self.board(instance.client, name) for name in self.tags[:BOARDS]]

    def step(self, instance: Instance) -> None:
        number, step = instance.steps % BOARDS, instance.steps
        player = f"player-{instance.number}"
        subject = f"{self.tags[number]}/{player}"

        def add() -> None:
            instance.state[number].add(player, 1, f"{instance.number}-{step}")

        if instance.until_acknowledged("add", subject, add, 1, step) and step % REPEAT_CYCLE == 0:
            instance.until_acknowledged("again", subject, add, 1, step)

    def read_back(self, instance: Instance) -> None:
        for name in self.tags[:BOARDS]:
            for player, points in Leaderboard(instance.client, name, prefix=self.prefix).top(MAX_PLAYERS):
                instance.record("final", f"{name}/{player}", self.now(), points)


def judge(facts: Facts) -> Finding:
    """Does every player have the points of the acknowledged operations, each counted once?"""
    acknowledged: dict[str, dict[int, tuple[int, int]]] = defaultdict(dict)
    tried: dict[str, dict[int, int]] = defaultdict(dict)
    for event in facts.of("add", "again"):
        tried[event.subject][event.other] = event.value
        if event.outcome == "ok" and event.verb == "add":
            acknowledged[event.subject][event.other] = (event.value, event.end)
    final = {event.subject: event.value for event in facts.of("final")}
    expected = {player: sum(points for points, _ in operations.values()) for player, operations in acknowledged.items()}
    missing = {player: points - final.get(player, 0) for player, points in expected.items() if points > final.get(player, 0)}
    surplus = {player: final.get(player, 0) - sum(operations.values()) for player, operations in tried.items()}
    surplus = {player: points for player, points in surplus.items() if points > 0}
    moments = [
        moment
        for player, points in missing.items()
        for moment in nearest_to_faults(facts, (end for _, end in acknowledged[player].values()), points)
    ]
    total = sum(expected.values())
    lost_text = f"{sum(missing.values()):,} of {plural(total, 'acknowledged point')} lost"
    twice = sum(surplus.values())
    if not total or not final:
        outcomes = [unknown("lost", "no point was acknowledged, or the board could not be read")]
    else:
        outcomes = [
            lost(facts, "lost", moments, lost_text),
            limit("counted twice", 0, twice, f"{plural(twice, 'point')} counted twice"),
        ]
    details = [f"{player} has {points} points too many" for player, points in list(surplus.items())[:EXAMPLES]]
    details += [f"{player} has {points} points too few" for player, points in list(missing.items())[:EXAMPLES]]
    figures = {"points": total, "lost": sum(missing.values()), "counted_twice": twice}
    return Finding(f"{lost_text}, {twice:,} counted twice", tuple(outcomes), figures, tuple(details), tuple(moments))


class NaiveLeaderboard:
    """ZINCRBY. A request that is sent again, or delivered twice, counts twice."""

    def __init__(self, client: Client, name: str, prefix: str = "leaderboard") -> None:
        self._client = client
        self._key = f"{prefix}:{{{name}}}"

    def add(self, player: str, points: int, _operation_id: str) -> None:
        self._client.zincrby(self._key, points, player)


class NaivePlayer(LeaderboardPlayer):
    def board(self, client: Client, name: str) -> Any:
        return NaiveLeaderboard(client, name, self.prefix)


class LeaderboardWithTotal(NaiveLeaderboard):
    """A board and the total of all boards in one transaction. Their keys share no slot, so a cluster refuses it."""

    def __init__(self, client: Client, name: str, prefix: str = "leaderboard") -> None:
        super().__init__(client, name, prefix)
        self.keys = [self._key, f"{prefix}:total"]

    def add(self, player: str, points: int, _operation_id: str) -> None:
        pipeline = self._client.pipeline(transaction=True)
        for key in self.keys:
            pipeline.zincrby(key, points, player)
        pipeline.execute()


class TotalPlayer(LeaderboardPlayer):
    def board(self, client: Client, name: str) -> Any:
        return LeaderboardWithTotal(client, name, self.prefix)


def total_unsupported(inventory: "Inventory") -> str | None:
    return str(NoCommonSlot(LeaderboardWithTotal(None, "chess").keys)) if inventory.topology == "cluster" else None


WORKLOADS = (
    Workload("leaderboard", "Leaderboard with idempotent increments", LeaderboardPlayer, judge),
    Workload("leaderboard-careless", "Leaderboard by ZINCRBY", NaivePlayer, judge, naive_version_of="leaderboard"),
    Workload(
        "leaderboard-total", "Leaderboards and their total in one MULTI", TotalPlayer, judge, naive_version_of="leaderboard",
        unsupported=total_unsupported,
    ),
)  # fmt: skip
