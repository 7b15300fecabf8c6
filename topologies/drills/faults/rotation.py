"""Rotations of passwords and certificates, treated as faults: clients must keep working through them."""

import ssl
from abc import abstractmethod
from collections.abc import Mapping
from datetime import UTC, datetime, timedelta
from functools import partial

from topologies.drills import steady_state
from topologies.drills.faults.fault import Declaration, Fault, Traits
from topologies.drills.faults.fault_failed import FaultFailed
from topologies.health.observing.observation import observe_stack
from topologies.operations.rotation.rotate_secrets import Begin, all_of, new_authority, new_certificates, new_passwords, rotate
from topologies.remedies import Remedy
from topologies.servers.node_connections import Fleet, endpoint
from topologies.servers.probe_login import accepts_login
from topologies.servers.replies import info_fields, text
from topologies.servers.tls_handshake import certificate_of, fingerprint_at
from topologies.spec.durations import seconds_of
from topologies.spec.user_names import APPLICATION_USER
from topologies.stack.inventory import Access, Inventory, NodeEntry
from topologies.stack.stack import Stack, origin_of

SHARE_OF_GRACE = 0.7
"""In this part of the grace period all clients change to the new password or authority, each at a random moment."""
WITHOUT_GRACE_SECONDS = 5.0


def access_after(before: Access) -> Access:
    """The access to a stack after a change of its configuration. Its nodes stay in the shards where the drill has found them."""
    found = origin_of(before).reread()
    nodes = tuple(node.model_copy(update={"shard": before.inventory.node(node.name).shard}) for node in found.inventory.nodes)
    return found.model_copy(update={"inventory": found.inventory.model_copy(update={"nodes": nodes})})


class Rotate(Fault):
    """What `redis-topologies rotate` does. Clients learn the new password or authority when the grace period begins.

    That lasts as long as the spec says, but at most `grace_seconds`.
    """

    traits = Traits(needs_pulumi=True)

    _copies: Mapping[str, int] = {}
    _primaries: Mapping[int, str] = {}
    _is_unfinished = False

    @property
    def _grace_seconds(self) -> float:
        return min(self.plan.grace_seconds, seconds_of(self.scene.access.inventory.declared.rotation.grace))

    @abstractmethod
    def _begin(self) -> Begin:
        """What is replaced."""

    @property
    def _stack(self) -> Stack:
        return origin_of(self.scene.access)

    def prepare(self) -> None:
        if (rotations := self._stack.rotations()).unfinished:
            wait = f"wait until {rotations.ends + timedelta(seconds=1):%Y-%m-%d %H:%M:%S} UTC" if rotations.ends else ""
            finish = Remedy.ROTATE(self._stack, "--if-due", first=wait, then="this drill again")
            raise FaultFailed("another rotation is not finished", finish)
        self._copies, self._primaries = self._full_copies(), self._current_primaries()

    def inject(self) -> str:
        self._is_unfinished = True
        begun = rotate(self._stack, self._begin(), self._report, wait=False)
        self._learn_logins()
        if begun.ends:
            seconds_left = (begun.ends - datetime.now(UTC)).total_seconds()
            self.scene.renew_logins(self.access, max(0, min(seconds_left, self._grace_seconds)) * SHARE_OF_GRACE)
            self._continue()
            return f"applications had {self._grace_seconds:g} s to change"
        self._is_unfinished = False
        self.scene.renew_logins(self.access, WITHOUT_GRACE_SECONDS)
        return "applications had no time to change"

    def _continue(self) -> None:
        rotate(self._stack, all_of(()), self._report)
        self._is_unfinished = False
        self._learn_logins()

    def _report(self, line: str) -> None:
        self.scene.report_progress(f"  {line}")

    def _learn_logins(self) -> None:
        self.access = access_after(self.scene.access)

    def current_access(self, _access: Access) -> Access:
        return self.access

    def unwanted_effects(self) -> Mapping[str, str]:
        copies, primaries = self._full_copies(), self._current_primaries()
        found = {name: "was replaced as primary" for shard, name in self._primaries.items() if primaries.get(shard) != name}
        return found | {
            name: "had to send all its data again" for name, count in copies.items() if count > self._copies.get(name, 0)
        }

    def _full_copies(self) -> Mapping[str, int]:
        """How often each node has sent all its data to a replica."""
        with Fleet(self.access, self.access.inventory.data_nodes) as fleet:
            answers = fleet.each(lambda link: int(info_fields(text(link.ask("INFO", "stats")))["sync_full"]))
        return {name: answer for name, answer in answers.items() if isinstance(answer, int)}

    def _current_primaries(self) -> Mapping[int, str]:
        inventory = self.access.inventory
        return steady_state.current_roles(observe_stack(self.access), inventory).primaries

    def heal(self) -> str:
        if self._is_unfinished:
            self._continue()
            return "the interrupted rotation was finished"
        return "nothing to heal: what is new stays"


class RotatePasswords(Rotate):
    """New passwords for all users whose passwords are generated."""

    declaration = Declaration("rotate-passwords", kind="switchover")

    def _begin(self) -> Begin:
        return new_passwords((), self._grace_seconds)

    def evidence(self) -> str:
        nodes = self.scene.access.inventory.data_nodes
        accepting = [node.name for node in nodes if _can_log_in(self.scene.access, node)]
        refusing = [node.name for node in nodes if not _can_log_in(self.access, node)]
        if accepting or refusing:
            raise FaultFailed(
                f"{', '.join(accepting) or 'none'} accepts the old password, {', '.join(refusing) or 'none'} no new one"
            )
        return "every node accepts the new password and refuses the old one"


class RotateCertificates(Rotate):
    """Another certificate for each node, from the same authority."""

    declaration = Declaration("rotate-certificates", kind="switchover")

    @classmethod
    def misfit(cls, drill: str, inventory: Inventory) -> str | None:
        if not inventory.tls:
            return f"{drill} needs TLS, and {inventory.stack} has none; set tls to preferred or required"
        if inventory.declared.tls.ca:
            return f"{drill} replaces what `up` has issued, and {inventory.stack} has certificates of your own (tls.ca)"
        return None

    def _begin(self) -> Begin:
        return partial(new_certificates, base=self._stack.project.folder)

    def evidence(self) -> str:
        before = {node.name: node.certificate for node in self.scene.access.inventory.nodes}
        wrong = [
            node.name
            for node in self.access.inventory.nodes
            if node.certificate == before[node.name] or fingerprint_at(endpoint(node)) != node.certificate
        ]
        if wrong:
            raise FaultFailed(f"{', '.join(wrong)} shows no new certificate")
        return "every node shows its new certificate"


class RotateAuthority(RotateCertificates):
    """Another certificate authority, which issues the certificates of all nodes."""

    declaration = Declaration("rotate-ca", kind="switchover")

    def _begin(self) -> Begin:
        return new_authority(self._grace_seconds)

    def evidence(self) -> str:
        shown = super().evidence()
        for node in self.access.inventory.nodes:
            address = endpoint(node)
            certificate_of(address, self.access.inventory.ca, address[0])
            try:
                certificate_of(address, self.scene.access.inventory.ca, address[0])
            except ssl.SSLCertVerificationError:
                continue
            raise FaultFailed(f"the old authority has issued the certificate of {node.name}")
        return f"{shown}, which clients of the old authority refuse"


def _can_log_in(access: Access, node: NodeEntry) -> bool:
    """Try the password of `app`. An own password is not rotated, so that of `monitor` then takes its place."""
    user = "monitor" if APPLICATION_USER in access.inventory.own_password_users else APPLICATION_USER
    return accepts_login(endpoint(node), user, access.credentials.password(user), access.inventory.ca)
