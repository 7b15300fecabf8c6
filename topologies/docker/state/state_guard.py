"""Detects an outdated Pulumi state, which would roll back a running stack, and updates it from the copies on the hosts."""

import sys
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress

import docker
from docker.errors import DockerException

from topologies.docker.containers.container import FolderMissing
from topologies.docker.engine.docker_client import clients_or_errors, docker_client
from topologies.docker.state.state_on_host import StateOnHost
from topologies.errors import CheckFailed, InvalidInput, ToolkitError, Unreachable
from topologies.remedies import Remedy
from topologies.security.password_hashes import password_hash
from topologies.spec.fields.stack import HostSpec
from topologies.stack.absent_hosts import absent_hosts
from topologies.stack.deployed_spec import deployed_spec
from topologies.stack.generation import Generation
from topologies.stack.kept import CONVERGENCE_TYPE, read_record
from topologies.stack.program_state import CREDENTIALS_TYPE
from topologies.stack.pulumi_cli.failures import NoPassphrase, NoStack
from topologies.stack.pulumi_cli.pulumi_stack import PulumiStack
from topologies.stack.pulumi_cli.state_file import revealed
from topologies.stack.stack import DeployedAccess, Stack
from topologies.stack.state_copy import StateCopy
from topologies.stack.state_resources import State, inputs_of, outputs_of, own_resources, resources_in


class OlderState(CheckFailed):
    """The stack was changed after Pulumi's state was written."""


class StateGuard:
    """Compares the Pulumi state in `home` with the copies on `engines`, the stack's reachable Docker hosts."""

    def __init__(self, home: PulumiStack, stack: str, owner: str, engines: Iterable[docker.DockerClient]) -> None:
        self._home, self._stack, self._owner, self._engines = home, stack, owner, tuple(engines)
        self._copies_at_check: list[StateCopy | None] = []

    @classmethod
    def of(cls, stack: Stack) -> "StateGuard":
        """Create a guard for a stack. Hosts come from the spec too, because an outdated state may lack some."""
        exported = _export(stack.home)
        deployed = deployed_spec(exported, stack.name)
        hosts = dict(deployed.hosts) if deployed else {}
        if hosts or not deployed:
            try:
                hosts |= stack.spec().hosts
            except InvalidInput, Unreachable:  # no spec file, or a program's stack that is not up
                if exported and not deployed and (record := read_record(stack.home, stack.name)):
                    return cls(stack.home, stack.name, stack.owner, answering_at(record.engines))
        present = {name: host for name, host in hosts.items() if name not in absent_hosts(stack.home)}
        return cls(stack.home, stack.name, stack.owner, answering_engines(present))

    def require_current(self, change: str = "") -> Generation:
        """Raise OlderState if the state is outdated; otherwise return the generation for an update that deploys `change`.

        A copy on a disk that is not mounted does not count. `up` refuses such a stack itself, and `down` must work if the disk
        is lost for good.
        """
        hosts, copies, local = self._look()
        self._copies_at_check = [host.copy for host in hosts]
        if not self._is_older(hosts, copies, local):
            return local.generation.following([copy.generation for copy in copies], change)
        newest = self._newest(hosts, copies)
        raise OlderState(
            f"Pulumi's state is older than stack {self._stack}, which was last changed at {newest.written:%Y-%m-%d %H:%M %Z}. "
            "Using it could bring back revoked passwords or remove nodes, so nothing was changed",
            Remedy.RECOVER(self._stack, when="to take the current state from the stack without a restart"),
        )

    def catch_up(self) -> StateCopy | None:
        """Replace an outdated state with the newest copy. Returns that copy, or None if the state is current.

        Raises OlderState if there is no copy, or the newest has revoked passwords, and FolderMissing if a copy cannot be read.
        """
        hosts, copies, local = self._look()
        for host in hosts:
            if host.missing_folder:
                raise host.missing_folder
        if not self._is_older(hosts, copies, local):
            return None
        newest = self._newest(hosts, copies)
        if not (exported := _export(self._home)):
            self._home.run("stack", "select", "--create")
        self._home.import_state(newest.merged_into(self._home.unlock() if resources_in(exported) else {}))
        return newest

    def is_saved(self) -> bool:
        """Whether `require_current` has found on every host what a local state has now. Reading the hosts again is slow."""
        if not self._copies_at_check:
            return False
        content = StateCopy.of(self._home.local_export(), self._stack).content
        return all(copy and copy.content == content for copy in self._copies_at_check)

    def save(self, running: Generation | None = None) -> None:
        """Write the state to each host whose copy differs. Call it after every update, even a failed one.

        The Pulumi program calls it too, but that is too early after Ctrl-C and with PULUMI_SKIP_CHECKPOINTS.

        A caller inside an update passes its generation as `running`. Pulumi may write the state only after the program has ended,
        and a copy of the previous state would then look like another branch. A failure is only a warning, because the update has
        happened.
        """
        self._home.forget()
        if self.is_saved():
            return
        try:
            hosts, copies, local = self._look()
            if local.generation.number and running in (None, local.generation) and not self._is_older(hosts, copies, local):
                for host in hosts:
                    if not (host.copy and host.copy.content == local.content):
                        host.write(local)
        except (ToolkitError, DockerException) as error:
            print(
                f"warning: stack {self._stack} has no copy of its current state until the next `up`: {error!s}", file=sys.stderr
            )

    def save_beside_data(self) -> None:
        """Write the state to a data volume on each host, where it survives `down`."""
        hosts, _, local = self._look()
        for host in hosts:
            try:
                host.write(local, beside_data=True)
            except FolderMissing as error:
                print(f"warning: stack {self._stack} has no copy of its state beside its data: {error!s}", file=sys.stderr)

    def _look(self) -> tuple[list[StateOnHost], list[StateCopy], StateCopy]:
        """Return the hosts, their copies (oldest first) and the local state.

        The hosts are read first, so that a concurrent update cannot make the local state look outdated.
        """
        hosts = [StateOnHost(client, self._stack, self._owner) for client in self._engines]
        copies = sorted((host.copy for host in hosts if host.copy), key=lambda copy: (copy.generation.number, copy.written))
        return hosts, copies, StateCopy.of(_export(self._home), self._stack)

    def _is_older(self, hosts: Sequence[StateOnHost], copies: Sequence[StateCopy], local: StateCopy) -> bool:
        if not local.resources:
            return bool(copies) and self._is_empty_state_older(hosts, copies)
        if copies and local.content == copies[-1].content:
            return False
        if copies and local.is_behind(copies):
            return True
        try:
            return bool(hosts) and self._has_revoked_passwords(hosts, self._home.state)
        except NoPassphrase:  # the passphrase was typed at Pulumi's prompt, so only generations can be compared
            return False

    def _is_empty_state_older(self, hosts: Sequence[StateOnHost], copies: Sequence[StateCopy]) -> bool:
        """Whether a state without resources is outdated, rather than a deliberate fresh start.

        A user who has discarded the passphrase, or the record of a stack that is down, starts again with new passwords.
        """
        record = read_record(self._home, self._stack) if _export(self._home) else None
        if record and record.generation:
            return Generation.parse(record.generation).is_behind([copy.generation for copy in copies])
        newest = copies[-1]
        return any(host.has_nodes for host in hosts) and (
            newest.secrets_provider.get("type") != "passphrase" or self._home.decrypt(newest.state) is not None
        )

    def _has_revoked_passwords(self, hosts: Sequence[StateOnHost], decrypted: State) -> bool:
        """Whether the state holds a password that the hosts' ACL files no longer accept.

        This detects an outdated state even if the hosts have no copy, and the state of a former stack with the same name.
        """
        resources = own_resources(decrypted, self._stack)
        if not outputs_of(resources, CONVERGENCE_TYPE):  # its passwords may not have reached the hosts yet
            return False
        passwords = revealed(outputs_of(resources, CREDENTIALS_TYPE)["passwords"])
        # An own password is in the state before it reaches the hosts, so an interrupted update would look like an older one.
        own = inputs_of(resources, CREDENTIALS_TYPE).get("own", {}).get("users", ())
        return any(_is_revoked(user, password, hosts) for user, password in passwords.items() if user not in own)

    def _newest(self, hosts: Sequence[StateOnHost], copies: Sequence[StateCopy]) -> StateCopy:
        if copies and not self._has_revoked_passwords(hosts, self._home.decrypt(copies[-1].state) or {}):
            return copies[-1]
        raise OlderState(
            f"Pulumi's state is older than stack {self._stack}: it has passwords that were revoked, so nothing was changed. The "
            "stack has no copy of its current state, so put the newer one back",
            Remedy.PULUMI(
                None,
                "stack",
                "rm",
                "--force",
                "--preserve-config",
                str(self._home.name),
                when="if that is lost",
                then="`up`: the data stays, but nodes restart with new passwords",
            ),
        )


def require_current_state(stack: Stack) -> None:
    """Raise OlderState if Pulumi's state is outdated. A stack opened from saved outputs has no state to check."""
    if stack.has_state:
        StateGuard.of(stack).require_current()


def current_access(stack: Stack) -> DeployedAccess:
    """Return the access for a command that changes servers. Raises OlderState, because an outdated inventory may lack nodes."""
    access = stack.access()
    require_current_state(stack)
    return access


def answering_engines(hosts: Mapping[str, HostSpec]) -> list[docker.DockerClient]:
    """Connect to the reachable hosts. The others cannot be changed, and the code that needs them reports the error."""
    try:
        return [client for client in clients_or_errors(hosts).values() if not isinstance(client, Unreachable)]
    except Unreachable:
        return []


def answering_at(addresses: Iterable[str]) -> Iterator[docker.DockerClient]:
    for address in addresses:
        with suppress(Unreachable):
            yield docker_client(address)


def _is_revoked(user: str, password: str, hosts: Sequence[StateOnHost]) -> bool:
    accepted = {digest for host in hosts for digest in host.accepted_passwords.get(user, ())}
    return bool(accepted) and password_hash(password) not in accepted


def _export(home: PulumiStack) -> State:
    try:
        return home.export()
    except NoStack:
        return {}
