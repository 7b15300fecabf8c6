"""After CLUSTER FORGET, a node can join again, and be dropped a moment later.

Nodes ban its id for a minute, and from Redis 7.2 on tell others to do the same with every ping.
"""

from topologies.health.observing.observation import Observation
from topologies.util.waiting import Deadline

BAN_SECONDS = 60.0


class ForgottenNodes:
    """Follows such nodes through the observations of one wait."""

    def __init__(self) -> None:
        self._acquainted: Deadline | None = None

    @property
    def further_seconds(self) -> float:
        """How much longer the cluster may take."""
        return BAN_SECONDS if self._acquainted else 0

    def may_be_dropped(self, observation: Observation) -> bool:
        """True until all nodes have known each other for a node timeout, in which each pings all others."""
        views = [node.cluster for node in observation.nodes if node.cluster]
        for view in views:
            others = [other for other in views if other is not view]
            unaware = [other for other in others if view.knows(other.my_id) and not other.knows(view.my_id)]
            is_forgotten = len(unaware) == len(others) and all(other.state_ok for other in others)
            if unaware and (self._acquainted or is_forgotten):
                self._acquainted = Deadline("the end of the ban", view.node_timeout_ms / 1000)
        return bool(self._acquainted and self._acquainted.left)
