"""Pauses writes on a source during the cut-over, and blocks them with ACLs afterwards."""

import contextlib
import logging
import re
import secrets
import sys
from collections.abc import Iterable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from dataclasses import replace
from typing import Any

from topologies.errors import CheckFailed, ToolkitError, Unreachable
from topologies.migration.source import Source
from topologies.migration.source_server import Login, SourceConnection
from topologies.servers.replies import items, keys_by_database, text
from topologies.servers.server_connection import Refused
from topologies.servers.write_ban import forget_write_ban, save_write_ban
from topologies.spec.modules.known import UNFLAGGED_WRITES, Uncategorised, module_versions
from topologies.util.progress import Report

PAUSE_MS = 15_000
"""The pause expires after this time, in case this process is killed."""
OLDEST = (6, 2)
"""CLIENT PAUSE WRITE needs Redis 6.2; ACLs need 6.0."""
OWN_USER = "redis-topologies-migration"
"""The temporary user that writes to the source during `migrate back`, while the source's own users may not."""
NO_WRITES = "-@write"
SELECTOR = re.compile(r" \((.*?)\)(?= |$)")
"""Matches a selector in a line of ACL LIST. Each selector grants commands independently."""

log = logging.getLogger(__name__)


def without_writes(line: str, denied: Sequence[str] = (NO_WRITES,)) -> list[str]:
    """The rules that take writes from a user, given as a line of ACL LIST."""
    return [*denied, *_selectors(" ".join((rules, *denied)) for rules in SELECTOR.findall(line))]


def with_commands(line: str) -> list[str]:
    """The rules that undo `without_writes`, given the line from before it. Everything else stays as it is, as do passwords."""
    _, _, *words = SELECTOR.sub("", line).split()
    return [*(word for word in words if word[0] in "+-"), *_selectors(SELECTOR.findall(line))]


def latest_lines(lines: Iterable[str]) -> dict[str, str]:
    """The last line of each user. One does not count if it only shows what a killed `refuse_unpausable` has left."""

    def others(line: str) -> list[str]:
        return [word for word in re.split(r"[ ()]+", line) if word and word[1:].lower() not in UNFLAGGED_WRITES]

    latest: dict[str, str] = {}
    for line in lines:
        user = line.split()[1]
        if user not in latest or others(line) != others(latest[user]):
            latest[user] = line
    return latest


def _selectors(found: Iterable[str]) -> list[str]:
    selectors = [f"({rules})" for rules in found]
    return ["clearselectors", *selectors] if selectors else []


class SourceWrites:
    """Controls writes on a source, through one connection per server.

    `are_stopped` is for servers that cannot refuse writes: the applications are stopped, so pausing and refusing do nothing.
    `expected` has the INFO fields that identify each of the `primaries`.
    `is_stack`: the servers are nodes of a stack, whose files may be changed.
    """

    def __init__(
        self,
        connections: Mapping[str, SourceConnection],
        primaries: Sequence[str],
        are_stopped: bool,
        expected: Sequence[Mapping[str, str]] = (),
        is_stack: bool = False,
    ) -> None:
        self._is_stack = is_stack
        self._connections, self._primaries, self.are_stopped = connections, primaries, are_stopped
        self._expected = dict(zip(primaries, expected, strict=False))
        self._uncategorised: dict[str, Sequence[str]] = {}
        self._pool = ThreadPoolExecutor(len(connections), thread_name_prefix="source")

    def find_module_writes(self) -> None:
        """Ask each server for the writes that @write lacks, as those of modules can. Raises Refused."""
        for name, server in () if self.are_stopped else self._connections.items():
            if module_versions(text(server.ask("INFO", "modules"))):
                described: Any = server.ask("COMMAND")
                self._uncategorised[name] = Uncategorised.of(described).writes

    def _denials(self, name: str) -> list[str]:
        return [NO_WRITES, *(f"-{command}" for command in self._uncategorised.get(name, ()))]

    def require_same_primaries(self) -> None:
        """Raises CheckFailed unless each address still leads to the primary whose data was copied."""

        def check(name: str) -> None:
            fields = {**self._connections[name].info("server"), **self._connections[name].info("replication")}
            if any(fields.get(field) != value for field, value in self._expected[name].items()):
                raise CheckFailed(
                    f"{name} is not the primary that was copied: it has restarted or failed over, or another server answers "
                    "there. Nothing was written to it; copy everything again, with `migrate run` or `migrate back`"
                )

        list(self._pool.map(check, self._expected))

    def identified(self, source: Source) -> Source:
        """The source with the run ids of the servers that are connected here, by which a later process recognises them."""
        found = {name: connection.info("server").get("run_id", "") for name, connection in self._connections.items()}
        return replace(source, servers=tuple(replace(one, run_id=found.get(str(one), one.run_id)) for one in source.servers))

    def left_out(self, source: Source) -> list[str]:
        """The source's replicas that are unreachable from here, or at whose address a different server answers."""
        return [str(server) for server in source.servers if str(server) not in self._connections]

    def pause(self) -> None:
        """Pause writes. Raises CheckFailed if a primary has changed since the copy."""
        self.require_same_primaries()
        if self.are_stopped:
            return
        list(self._pool.map(lambda name: self._connections[name].ask("CLIENT", "PAUSE", PAUSE_MS, "WRITE"), self._primaries))

    def resume(self) -> None:
        """Unpause writes. Errors are only logged, because the pause expires anyway."""
        for name, error in self._ask_each(self._primaries, "CLIENT", "UNPAUSE").items():
            log.info("writes on %s wait for up to %d ms: %s", name, PAUSE_MS, error)

    def _ask_each(self, names: Iterable[str], *command: str) -> dict[str, ToolkitError]:
        """Send a command to all of these servers, even if some fail; returns their errors."""
        errors = {}
        for name in names:
            try:
                self._connections[name].ask(*command)
            except ToolkitError as error:
                errors[name] = error
        return errors

    def offsets(self) -> list[int]:
        """The replication offset of each primary."""
        found = self._pool.map(lambda name: self._connections[name].info("replication"), self._primaries)
        return [int(fields["master_repl_offset"]) for fields in found]

    # ---- users ----------------------------------------------------------------------------------------------------------

    def read_users(self) -> dict[str, list[str]]:
        """The lines of ACL LIST of each server; raises Refused where the login may not read them."""
        if self.are_stopped:
            return {}
        return {name: [text(line) for line in items(server.ask("ACL", "LIST"))] for name, server in self._connections.items()}

    def read_writers(self) -> dict[str, list[str]]:
        """The lines of ACL LIST of users who may write, for each server."""
        lines = self.read_users()
        return {
            name: [line for line in lines[name] if _may_write(self._connections[name], line, self._denials(name))]
            for name in lines
        }

    def keyspaces(self) -> list[Mapping[str, str]]:
        """The fields of INFO keyspace of each primary."""
        return list(self._pool.map(lambda name: self._connections[name].info("keyspace"), self._primaries))

    def count_keys(self) -> int:
        return sum(sum(keys_by_database(fields).values()) for fields in self.keyspaces())

    def refuse(self) -> None:
        """Refuse writes of all users from now on, also on replicas, one of which may become the primary. Reads still work."""

        if not self.are_stopped:
            list(self._pool.map(lambda name: self._deny(name, self._denials(name)), self._connections))

    def keep_refusing(self, target: str, report: Report) -> None:
        """Let the nodes of a stack refuse writes after a restart too. Raises nothing: the writes have moved already."""
        for name, server in self._connections.items() if self._is_stack and not self.are_stopped else ():
            try:
                save_write_ban(server.ask, target, self._denials(name))
            except ToolkitError as error:
                report(f"{name} accepts writes again if it restarts: {error!s}")

    def refuse_unpausable(self) -> bool:
        """Refuse the writes that a pause does not hold back: a server crashes when it has to replicate one of them then.

        Returns whether there are any. `allow` undoes it.
        """
        found = {name: UNFLAGGED_WRITES.intersection(self._uncategorised.get(name, ())) for name in self._primaries}
        for name in filter(found.get, found):
            self._deny(name, [f"-{command}" for command in sorted(found[name])])
        return any(found.values())

    def _deny(self, name: str, denied: Sequence[str]) -> None:
        server = self._connections[name]
        lines = map(text, items(server.ask("ACL", "LIST")))
        server.ask_all([("ACL", "SETUSER", line.split()[1], *without_writes(line, denied)) for line in lines])

    def allow(self, users: Mapping[str, Sequence[str]]) -> None:
        """Restore the command permissions that `read_users` found; a user's last line wins.

        Deleted users are not recreated. OWN_USER, which a killed `migrate back` may have left, is deleted.
        """
        if not users:
            return

        def change(name: str) -> None:
            server = self._connections[name]
            if self._is_stack:
                forget_write_ban(server.ask)
            present = {text(line).split()[1] for line in items(server.ask("ACL", "LIST"))}
            lines = latest_lines(users.get(name, ()))
            changes = [("ACL", "SETUSER", user, *with_commands(line)) for user, line in lines.items() if user in present]
            server.ask_all([*changes, ("ACL", "DELUSER", OWN_USER)])

        list(self._pool.map(change, self._connections))

    def disconnect_clients(self, report: Report) -> None:
        """Close the connections of applications, so that they reconnect. Raises nothing: the writes have moved already."""
        for name, error in self._ask_each(self._primaries, "CLIENT", "KILL", "TYPE", "normal", "SKIPME", "yes").items():
            report(f"the clients of {name} were not disconnected ({error!s}): they read outdated data until they reconnect")

    @contextmanager
    def own_user(self, login: Login) -> Iterator[Login]:
        """Create a temporary user that may write while the others may not. Raises Unreachable if it cannot be deleted."""
        if self.are_stopped:
            yield login
            return
        own = replace(login, user=OWN_USER, password=secrets.token_urlsafe(24))
        asked = []
        try:
            for name, server in self._connections.items():
                asked.append(name)  # first, because the reply may get lost
                server.ask("ACL", "SETUSER", OWN_USER, "reset", "on", f">{own.password}", "~*", "&*", "+@all")
            yield own
        finally:
            self._delete_own_user(asked, sys.exception())

    def _delete_own_user(self, names: Iterable[str], earlier: BaseException | None) -> None:
        delete = ("ACL", "DELUSER", OWN_USER)
        failed = self._ask_each(names, *delete)
        if left := self._ask_each(failed, *delete):  # the server may have closed an idle connection; this opens a new one
            where = ", ".join(f"{name} ({error!s})" for name, error in left.items())
            raise Unreachable(
                f"the user {OWN_USER}, who has all rights, may be left on {where}: run `{' '.join(delete)}` there, then the "
                "same command again" + (f". Before that: {earlier}" if isinstance(earlier, Exception) else "")
            )


def _may_write(server: SourceConnection, line: str, denied: Sequence[str]) -> bool:
    """Whether removing write access would change a user. Tested on OWN_USER, because servers format equal rules differently."""
    _, name, *rules = line.split()
    if name == OWN_USER or "off" in rules:
        return False
    try:
        server.ask("ACL", "SETUSER", OWN_USER, "reset", *rules, "off")
        before = server.ask("ACL", "GETUSER", OWN_USER)
        server.ask("ACL", "SETUSER", OWN_USER, *without_writes(line, denied))
        return server.ask("ACL", "GETUSER", OWN_USER) != before
    finally:
        server.ask("ACL", "DELUSER", OWN_USER)


@contextmanager
def source_writes(
    source: Source, are_stopped: bool = False, expected: Sequence[Mapping[str, str]] = ()
) -> Iterator[SourceWrites]:
    """Connections to the primaries of a source, and to the replicas that prove to be theirs.

    Raises CheckFailed when a primary is not the `expected` one (see SourceWrites), or the login may not stop writes.
    """
    advice = "stop your applications, and run the command with --stopped"
    if not are_stopped and source.engine == "redis" and source.version_number < OLDEST:
        raise CheckFailed(f"Redis {source.version} cannot let writes wait, as Redis {OLDEST[0]}.{OLDEST[1]} can: {advice}")
    with ExitStack() as stack:
        connections = {str(server): stack.enter_context(SourceConnection(server, source.login)) for server in source.primaries}
        histories = {connection.info("replication").get("master_replid") for connection in connections.values()} - {None}
        for replica in (server for server in source.servers if not server.is_primary):
            with contextlib.suppress(Unreachable, Refused):  # `left_out` names it
                connection = stack.enter_context(SourceConnection(replica, source.login))
                fields = connection.info()
                # Behind port forwarding or NAT, the reported address may lead to an unrelated server.
                if fields.get("master_replid") in histories or (replica.run_id and fields.get("run_id") == replica.run_id):
                    connections[str(replica)] = connection
        primaries = [str(server) for server in source.primaries]
        writes = SourceWrites(connections, primaries, are_stopped, expected, is_stack=bool(source.stack))
        writes.require_same_primaries()
        try:
            writes.read_users()
            writes.find_module_writes()
            for server in () if are_stopped else source.primaries:
                connections[str(server)].ask("CLIENT", "UNPAUSE")
        except Refused as error:
            raise CheckFailed(f"this login may not stop writes on {source.primaries[0]} ({error}): {advice}") from None
        yield writes
