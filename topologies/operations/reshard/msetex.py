"""Keeps a move of slots from losing MSETEX on servers that mishandle it (`spec/server_bugs.py`).

Redis loses it only in atomic migration. A cluster that has seen the command therefore moves key by key. In any other cluster the
sources refuse it while they migrate, so that a first one gets an error instead of a false acknowledgement. The mover then cancels
the migration, allows the command again, and goes on key by key.

Valkey loses it with either method, and after the move too. So a stack denies it to applications for good
(`security/acl_rules.py`). The mover does the same where an earlier release has set up the users. Those who
keep that right, such as `admin`, lose it for the time of the move.
"""

from collections.abc import Callable, Collection, Sequence

from topologies.errors import ToolkitError, Unreachable
from topologies.health.observing.slots import ClusterSlots
from topologies.remedies import Remedy, advised
from topologies.servers.acl_users import User, live_user
from topologies.servers.node_connections import Fleet, Link
from topologies.servers.replies import items, text
from topologies.spec.acl_syntax import MSETEX, Rights, allowed_commands
from topologies.spec.server_bugs import MIGRATION_DROPS_MSETEX, MSETEX_IGNORES_SLOTS
from topologies.util.progress import Report

Denial = tuple[str, str]
"""A node, and a user whom it refuses MSETEX."""


class MsetexWasSent(Unreachable):
    """A client has sent its first MSETEX in the middle of an atomic migration."""


def was_sent(link: Link) -> bool:
    """Whether a server has run or refused MSETEX since its start, also in a script or a transaction."""
    return "cmdstat_msetex:" in text(link.ask("INFO", "commandstats"))


def can_be_refused(link: Link) -> bool:
    """Whether `-msetex` stops every user. It does not reach into selectors."""
    selectors = (rights for user in _users(link).values() for rights in user.rights[1:])
    return not any(map(_allows, selectors))


class MsetexGuard:
    """Denies MSETEX for one run. `temporary` are the denials that it has to take back."""

    def __init__(self, fleet: Fleet, report: Report) -> None:
        self._fleet = fleet
        self._report = report
        self._watched: list[str] = []
        self.temporary: set[Denial] = set()

    def deny(self, cluster: ClusterSlots, sources: Collection[str], record: Callable[[Collection[Denial]], None]) -> None:
        """Deny it where a round would lose it. `sources` are those of atomic migrations; `record` hears of denials first."""
        self._watched = cluster.affected_by(MIGRATION_DROPS_MSETEX, sources)
        successors = [name for source in self._watched for name in cluster.replicas_of(source)]
        misrouting = cluster.affected_by(MSETEX_IGNORES_SLOTS, cluster.views)
        denials = []
        for name, users in self._on_each(_users, (*self._watched, *successors, *misrouting)).items():
            for user_name, user in users.items():
                rights = user.rights[0]
                if user_name == "replication" or not _allows(rights):  # that one only repeats what another node has accepted
                    continue
                denials.append((name, user_name))
                if name not in misrouting or user_name == "admin" or _is_granted_by_name(cluster, user_name):
                    self.temporary.add((name, user_name))
        record(self.temporary)
        self._on_each(lambda link: _change_users(link, denials, lambda _: ("-msetex",)), {name for name, _ in denials})
        if lasting := sorted({user for name, user in denials if (name, user) not in self.temporary}):
            reason = f"{', '.join(lasting)} may no longer run MSETEX, which this Valkey would write to a slot's former owner"
            self._report(str(advised(reason, Remedy.UP(cluster.inventory.stack, when="to make that last"))))

    def require_none_sent(self) -> None:
        for name in self._watched:
            if was_sent(self._fleet.links[name]):
                raise MsetexWasSent(f"a client has sent MSETEX to {name}, which an atomic migration would lose")

    def allow(self) -> None:
        """Take the temporary denials back. No migration may be running."""
        denials = sorted(self.temporary)
        answers = self._fleet.each(lambda link: _change_users(link, denials, rules_that_allow), {name for name, _ in denials})
        failures = {name: answer for name, answer in answers.items() if isinstance(answer, ToolkitError)}
        self.temporary = {(name, user) for name, user in denials if name in failures}
        for name, error in failures.items():
            self._report(f"{name} could not allow MSETEX again: {error!s}; the next `up` does it")

    def _on_each[T](self, action: Callable[[Link], T], names: Collection[str]) -> dict[str, T]:
        """On all of these nodes at once; raises the first failure."""
        results = {}
        for name, answer in self._fleet.each(action, names).items():
            if isinstance(answer, ToolkitError):
                raise answer
            results[name] = answer
        return results


def rules_that_allow(user: User) -> tuple[str, ...]:
    """The rules that take a denial back, so that ACL LIST shows the user as before. Pure.

    A server lists the command rules from `+@all` or `-@all` on, so setting them again replaces them.
    """
    former = tuple(rule for rule in user.rights[0].commands if rule != "-msetex")
    return former if allowed_commands(former, MSETEX) else ("+msetex",)


def _change_users(link: Link, denials: Collection[Denial], rules_for: Callable[[User], Sequence[str]]) -> None:
    link.ensure_ours()
    users = _users(link)  # SETUSER would create one that has been deleted meanwhile
    if names := [user for node, user in denials if node == link.node.name and user in users]:
        link.ask_all([("ACL", "SETUSER", name, *rules_for(users[name])) for name in names])


def _users(link: Link) -> dict[str, User]:
    return dict(live_user(text(line)) for line in items(link.ask("ACL", "LIST")))


def _is_granted_by_name(cluster: ClusterSlots, user: str) -> bool:
    return "+msetex" in cluster.inventory.users.get("data", {}).get(user, "").lower()


def _allows(rights: Rights) -> bool:
    return bool(allowed_commands(rights.commands, MSETEX))
