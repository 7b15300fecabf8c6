"""A running sandbox, as tests use it."""

import logging
from functools import cached_property
from pathlib import Path
from typing import TYPE_CHECKING, Any, cast
from urllib.parse import urlencode

from redis import Redis, RedisCluster

from topologies.docker.containers.node_logs import NodeLogs
from topologies.docker.engine.stack_engines import StackEngines
from topologies.health.observing.observation import observe_fleet
from topologies.operations.converge.converge import converge, reach_shape
from topologies.servers.application_client import application_client
from topologies.servers.node_connections import Fleet
from topologies.spec.user_names import APPLICATION_USER
from topologies.stack.connection_types import Connection
from topologies.stack.connection_variables import variables
from topologies.stack.inventory import Access
from topologies.testing.server_state import Settings, release_clients, settings_of
from topologies.throwaway.ready import flush
from topologies.throwaway.stack import ThrowawayStack

if TYPE_CHECKING:
    from topologies.testing.faults import ActiveFaults

WAIT_SECONDS = 60.0

log = logging.getLogger(__name__)


class Sandbox:
    """A throwaway stack and its faults.

    A fault returns when its effect is proven, with a sentence that says so, and lasts until `heal`, `wait_until_healthy` or
    `reset`. Its `target` is the name of a node or words such as `primary`, `replica`, `primary of shard 2` or `majority of
    sentinels`. In a cluster, `key` chooses the shard that holds this key; the default is the first shard.
    """

    def __init__(self, stack: ThrowawayStack, ca_file: Path | None) -> None:
        self.name: str = stack.name
        self.topology: str = stack.access.inventory.topology
        self.access: Access = stack.access
        self.connection: Connection = cast(Connection, stack.connection)
        """What `redis-topologies connection --json` prints for a real stack."""
        self.ca_file: Path | None = ca_file
        """With TLS, the certificate with which clients verify the servers."""
        self._settings: Settings = {}
        """The servers' users and parameters after the last convergence; `reset` detects changes by comparing with them."""

    def __repr__(self) -> str:
        return (
            f"<Sandbox {self.name}: {self.topology}, {self.access.inventory.engine.name} {self.access.inventory.engine.version}>"
        )

    @property
    def url(self) -> str:
        """The URL for redis-py. With TLS it names `ca_file`; `env["REDIS_URL"]` is the same without that."""
        return self.env["REDIS_URL"] + (f"?{urlencode({'ssl_ca_certs': self.ca_file})}" if self.ca_file else "")

    @property
    def env(self) -> dict[str, str]:
        """REDIS_URL and related variables, for a process on this machine."""
        found = variables(self.connection, "host")
        return found | {"REDIS_CA_FILE": str(self.ca_file)} if self.ca_file else found

    @property
    def has_production_rights(self) -> bool:
        """Whether the application has production's ACL rules, as in every sandbox from a spec file."""
        return APPLICATION_USER not in self.access.inventory.declared.users

    def client(self, user: str = APPLICATION_USER, **options: Any) -> Redis | RedisCluster:
        """A redis-py client for this topology, to arrange and check data. The user `admin` may send any command."""
        return application_client(self.access, user, **options)

    def primary(self, key: str | bytes | None = None) -> str:
        """The name of the node that is primary now."""
        return self._faults.choose("primary", key)[0].name

    def logs(self, lines: int = 100) -> str:
        """The last lines of each node's log, merged by time."""
        inventory = self.access.inventory
        found, problems = NodeLogs(StackEngines(inventory), inventory.nodes, lines).read()
        unread = [f"{node}: {problem}" for node, problem in problems.items()]
        return "\n".join([*(f"{line.node} | {line.text}" for line in found), *unread])

    def crash(self, target: str = "primary", *, key: str | bytes | None = None) -> str:
        """Kill a node with SIGKILL, and keep it down."""
        return self._faults.crash(self._faults.choose(target, key))

    def crash_process(self, target: str = "primary", *, key: str | bytes | None = None) -> str:
        """Kill only the server, as the OOM killer does. The node restarts by itself, and a failover needs no timeout."""
        return self._faults.crash_process(self._faults.choose(target, key))

    def hang(self, target: str = "primary", *, key: str | bytes | None = None) -> str:
        """Freeze a server: its connections stay open, and nothing is answered."""
        return self._faults.hang(self._faults.choose(target, key))

    def isolate(self, target: str = "primary", *, key: str | bytes | None = None) -> str:
        """Drop all packets between a node and everybody else, clients included."""
        return self._faults.isolate(self._faults.choose(target, key))

    def slow_link(self, target: str = "primary", *, key: str | bytes | None = None, kilobits: int = 256) -> str:
        """Limit a node's outgoing traffic to `kilobits` per second."""
        return self._faults.slow_link(self._faults.choose(target, key), kilobits)

    def restart(self, target: str = "primary", *, key: str | bytes | None = None) -> str:
        """Stop a node cleanly and start it, as for maintenance. A primary hands over first. Returns when all is healthy."""
        return self._faults.restart(target, key)

    def switchover(self, *, key: str | bytes | None = None) -> str:
        """Make a replica the primary. If a fault has taken the primary away, this is a takeover."""
        return self._faults.switchover(key)

    def reshard(self, *, key: str | bytes | None = None) -> str:
        """Move all slots of one shard to the others. Healing moves them back."""
        return self._faults.reshard(self._faults.choose("primary", key))

    def crash_primary(self, key: str | bytes | None = None) -> str:
        """The same as `crash(key=key)`."""
        return self.crash(key=key)

    def hang_primary(self, key: str | bytes | None = None) -> str:
        """The same as `hang(key=key)`."""
        return self.hang(key=key)

    def isolate_primary(self, key: str | bytes | None = None) -> str:
        """The same as `isolate(key=key)`."""
        return self.isolate(key=key)

    def wait_for_failover(self, seconds: float = WAIT_SECONDS) -> None:
        """Wait until replicas have replaced the primaries that faults took away. The faults stay."""
        self._faults.wait_for_failover(seconds)

    def heal(self) -> None:
        """Undo all faults at once, whether a failover has happened or not."""
        self._faults.heal()

    def wait_until_healthy(self, seconds: float = WAIT_SECONDS) -> None:
        """Wait for a pending failover, undo all faults, and wait until all nodes agree and are in sync."""
        if self._faults.why_no_failover() is None:
            self.wait_for_failover(seconds)
        self.heal()
        self._faults.wait_until_healthy(seconds)

    def reset(self) -> None:
        """Undo all faults and changes of parameters and users, and delete all keys, functions and scripts.

        Blocked and subscribed clients are disconnected, and a node that does not answer is restarted. A node that was promoted
        stays primary, and statistics stay.
        """
        self._faults.kill_stuck_nodes()
        self._faults.heal(hurry=True)
        with Fleet(self.access) as fleet:
            reach_shape(fleet, self.access, log.info)
            release_clients(fleet)
            if settings_of(fleet) != self._settings:
                converge(self.access, log.info)
                self._settings = settings_of(fleet)
            self._faults.wait_until_healthy(WAIT_SECONDS)
            flush(fleet, observe_fleet(fleet, self.access.inventory), ("FUNCTION", "FLUSH"), ("SCRIPT", "FLUSH"))

    @cached_property
    def _faults(self) -> "ActiveFaults":
        from topologies.testing.faults import ActiveFaults  # noqa: PLC0415 - slow, and many tests have no fault

        return ActiveFaults(self.access)
