"""Switches TLS on under load, and off again."""

import time
from collections.abc import Mapping

from topologies.docker.state.update_stack import update_stack
from topologies.drills.faults.fault import Declaration, Fault, Traits
from topologies.drills.faults.fault_failed import FaultFailed
from topologies.drills.faults.rotation import access_after
from topologies.servers.connect import is_redis_at
from topologies.servers.node_connections import endpoint, plain_endpoint
from topologies.spec.ports_and_subnets import port_shift
from topologies.stack.inventory import Access, Inventory
from topologies.stack.stack import Stack, origin_of

SETTING = "tls"
CHANGE_SECONDS = 5.0
"""The window in which clients switch ports, each at a random moment."""
PROBE_SECONDS = 1.0


class EnableTls(Fault):
    """Sets `tls: preferred`, then `required`, as in docs/guide/tls.md. Healing reverses the steps."""

    declaration = Declaration("enable-tls", kind="switchover")
    traits = Traits(needs_pulumi=True)
    no_effects = "nodes were replaced one by one, as planned"

    _declared: str | None = None
    _is_changed = False

    @classmethod
    def misfit(cls, drill: str, inventory: Inventory) -> str | None:
        if inventory.tls:
            return f"{drill} is for stacks without TLS, and {inventory.stack} has it"
        if any(node.published and port_shift(node.shard, has_tls=True) for node in inventory.nodes):
            return f"{drill} keeps the published ports, and {inventory.stack} has so many shards that TLS needs others"
        return None

    @property
    def _stack(self) -> Stack:
        return origin_of(self.scene.access)

    def prepare(self) -> None:
        self._declared = self._stack.overrides().get(SETTING)

    def inject(self) -> str:
        self._is_changed = True
        self._switch("preferred")
        self._move_clients(self.access)
        self._switch("required")
        return "TLS was switched on, and plaintext off"

    def _switch(self, mode: str | None) -> None:
        """Override `tls` and update the stack. None removes the override."""
        self._stack.override({SETTING: mode})
        wanted = mode or "off"
        result = update_stack(self._stack, changes={SETTING: wanted})
        self.scene.report_progress(f"  tls: {wanted}: {result}")
        self.access = access_after(self.scene.access)

    def _move_clients(self, access: Access) -> None:
        self.scene.renew_logins(access, CHANGE_SECONDS)
        time.sleep(CHANGE_SECONDS + PROBE_SECONDS)

    def evidence(self) -> str:
        nodes = self.access.inventory.nodes
        plain = [node.name for node in nodes if is_redis_at(plain_endpoint(node), PROBE_SECONDS)]
        silent = [node.name for node in nodes if not is_redis_at(endpoint(node), PROBE_SECONDS, self.access.inventory.ca)]
        if plain or silent:
            raise FaultFailed(f"{', '.join(plain) or 'none'} accepts plaintext, {', '.join(silent) or 'none'} no TLS")
        return "every node accepts TLS and refuses plaintext"

    def unwanted_effects(self) -> Mapping[str, str] | None:
        """Count only failed requests: containers must be replaced for their new ports, each primary after a switchover.

        Without a replica there is no switchover, so clients are meant to notice the restart.
        """
        return {} if self.scene.access.inventory.replicas else None

    def current_access(self, _access: Access) -> Access:
        return self.access

    def heal(self) -> str:
        if not self._is_changed:
            return "nothing to heal: TLS is not on"
        self._switch("preferred")
        self._move_clients(self.scene.access)
        self._switch(self._declared)
        self._is_changed = False
        return "TLS is off again"
