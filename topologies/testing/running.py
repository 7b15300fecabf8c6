"""A running sandbox, as tests use it."""

import logging
from contextlib import AbstractContextManager
from functools import cached_property
from pathlib import Path
from typing import Any, cast
from urllib.parse import urlencode

from redis import Redis, RedisCluster

from topologies.docker.containers.node_logs import NodeLogs
from topologies.docker.engine.stack_engines import StackEngines
from topologies.drills.script.fault_methods import WAIT_SECONDS, FaultMethods
from topologies.drills.script.request import ScriptRequest
from topologies.drills.script.result import ScriptedDrill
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
lazy from topologies.drills.script.active_faults import ActiveFaults
lazy from topologies.drills.script.stack_script import script_on_stack

log = logging.getLogger(__name__)


class Sandbox(FaultMethods):
    """A throwaway stack, with all [faults](#faults). They work with and without `under_load`."""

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

    def logs(self, lines: int = 100) -> str:
        """The last lines of each node's log, merged by time."""
        inventory = self.access.inventory
        found, problems = NodeLogs(StackEngines(inventory), inventory.nodes, lines).read()
        unread = [f"{node}: {problem}" for node, problem in problems.items()]
        return "\n".join([*(f"{line.node} | {line.text}" for line in found), *unread])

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
    def _faults(self) -> ActiveFaults:
        return ActiveFaults(self.access)

    def _run_script(self, request: ScriptRequest) -> AbstractContextManager[ScriptedDrill]:
        return script_on_stack(self.access, self._faults, request)
