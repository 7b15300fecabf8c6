"""Rotations of passwords and certificates, treated as faults: no client may notice them."""

import ssl
from abc import abstractmethod
from collections.abc import Callable, Mapping, Sequence
from functools import partial
from typing import ClassVar

from topologies.drills import steady_state
from topologies.drills.faults.containers import StackContainers
from topologies.drills.faults.fault import Fault, Traits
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
from topologies.util.progress import Report

SHARE_OF_GRACE = 0.7
"""In this part of the grace period all clients change to the new password or authority, each at a random moment."""
WITHOUT_GRACE_SECONDS = 5.0

RenewLogins = Callable[[Access, float], None]


def access_after(before: Access) -> Access:
    """The access to a stack after a change of its configuration. Its nodes stay in the shards where the drill has found them."""
    found = origin_of(before).reread()
    nodes = tuple(node.model_copy(update={"shard": before.inventory.node(node.name).shard}) for node in found.inventory.nodes)
    return found.model_copy(update={"inventory": found.inventory.model_copy(update={"nodes": nodes})})


class Rotate(Fault):
    """What `redis-topologies rotate` does. Clients learn the new password or authority when the grace period begins.

    That lasts as long as the spec says, but at most `grace_seconds`.
    """

    traits: ClassVar[Traits] = Traits(needs_pulumi=True, changes_logins=True)

    def __init__(
        self, containers: StackContainers, targets: Sequence[NodeEntry], access: Access, grace_seconds: float,
        renew_logins: RenewLogins, report_progress: Report,
    ) -> None:  # fmt: skip
        super().__init__(containers, targets)
        self._before = self._after = access
        declared = access.inventory.declared.rotation
        self._grace_seconds = min(grace_seconds, seconds_of(declared.grace))
        self._renew_logins = renew_logins
        self._report_progress = report_progress
        self._copies: Mapping[str, int] = {}
        self._primaries: Mapping[int, str] = {}
        self._is_unfinished = False

    @abstractmethod
    def _begin(self) -> Begin:
        """What is replaced."""

    @property
    def _stack(self) -> Stack:
        return origin_of(self._before)

    def prepare(self) -> None:
        if (rotations := self._stack.rotations()).unfinished:
            wait = f"wait until {rotations.ends:%Y-%m-%d %H:%M} UTC" if rotations.ends else ""
            finish = Remedy.ROTATE(self._stack, "--if-due", first=wait, then="this drill again")
            raise FaultFailed("another rotation is not finished", finish)
        self._copies, self._primaries = self._full_copies(), self._current_primaries()

    def inject(self) -> str:
        self._is_unfinished = True
        begun = rotate(self._stack, self._begin(), self._report, wait=False)
        self._learn_logins()
        if begun.unfinished:
            self._renew_logins(self._after, self._grace_seconds * SHARE_OF_GRACE)
            self._continue()
            return f"applications had {self._grace_seconds:g} s to change"
        self._is_unfinished = False
        self._renew_logins(self._after, WITHOUT_GRACE_SECONDS)
        return "applications had no time to change"

    def _continue(self) -> None:
        rotate(self._stack, all_of(()), self._report)
        self._is_unfinished = False
        self._learn_logins()

    def _report(self, line: str) -> None:
        self._report_progress(f"  {line}")

    def _learn_logins(self) -> None:
        self._after = access_after(self._before)

    def current_access(self, _access: Access) -> Access:
        return self._after

    def unwanted_effects(self) -> Mapping[str, str]:
        copies, primaries = self._full_copies(), self._current_primaries()
        found = {name: "was replaced as primary" for shard, name in self._primaries.items() if primaries.get(shard) != name}
        return found | {
            name: "had to send all its data again" for name, count in copies.items() if count > self._copies.get(name, 0)
        }

    def _full_copies(self) -> Mapping[str, int]:
        """How often each node has sent all its data to a replica."""
        with Fleet(self._after, self._after.inventory.data_nodes) as fleet:
            answers = fleet.each(lambda link: int(info_fields(text(link.ask("INFO", "stats")))["sync_full"]))
        return {name: answer for name, answer in answers.items() if isinstance(answer, int)}

    def _current_primaries(self) -> Mapping[int, str]:
        inventory = self._after.inventory
        return steady_state.current_roles(observe_stack(self._after), inventory).primaries

    def heal(self) -> str:
        if self._is_unfinished:
            self._continue()
            return "the interrupted rotation was finished"
        return "nothing to heal: what is new stays"


class RotatePasswords(Rotate):
    """New passwords for all users whose passwords are generated."""

    name: ClassVar[str] = "rotate-passwords"

    def _begin(self) -> Begin:
        return new_passwords((), self._grace_seconds)

    def evidence(self) -> str:
        nodes = self._before.inventory.data_nodes
        accepting = [node.name for node in nodes if _can_log_in(self._before, node)]
        refusing = [node.name for node in nodes if not _can_log_in(self._after, node)]
        if accepting or refusing:
            raise FaultFailed(
                f"{', '.join(accepting) or 'none'} accepts the old password, {', '.join(refusing) or 'none'} no new one"
            )
        return "every node accepts the new password and refuses the old one"


class RotateCertificates(Rotate):
    """Another certificate for each node, from the same authority."""

    name: ClassVar[str] = "rotate-certificates"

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
        before = {node.name: node.certificate for node in self._before.inventory.nodes}
        wrong = [
            node.name
            for node in self._after.inventory.nodes
            if node.certificate == before[node.name] or fingerprint_at(endpoint(node)) != node.certificate
        ]
        if wrong:
            raise FaultFailed(f"{', '.join(wrong)} shows no new certificate")
        return "every node shows its new certificate"


class RotateAuthority(RotateCertificates):
    """Another certificate authority, which issues the certificates of all nodes."""

    name: ClassVar[str] = "rotate-ca"

    def _begin(self) -> Begin:
        return new_authority(self._grace_seconds)

    def evidence(self) -> str:
        shown = super().evidence()
        for node in self._after.inventory.nodes:
            address = endpoint(node)
            certificate_of(address, self._after.inventory.ca, address[0])
            try:
                certificate_of(address, self._before.inventory.ca, address[0])
            except ssl.SSLCertVerificationError:
                continue
            raise FaultFailed(f"the old authority has issued the certificate of {node.name}")
        return f"{shown}, which clients of the old authority refuse"


def _can_log_in(access: Access, node: NodeEntry) -> bool:
    """Try the password of `app`. An own password is not rotated, so that of `monitor` then takes its place."""
    user = "monitor" if APPLICATION_USER in access.inventory.own_password_users else APPLICATION_USER
    return accepts_login(endpoint(node), user, access.credentials.password(user), access.inventory.ca)
