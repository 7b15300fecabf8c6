"""A Docker host is emptied for maintenance under load, and gets its share of the nodes back."""

import sys

from topologies.drills.faults.fault import Declaration, Fault, Traits
from topologies.drills.faults.fault_failed import FaultFailed
from topologies.drills.faults.rotation import access_after
from topologies.errors import ExitCode
from topologies.stack.inventory import Access
from topologies.stack.pulumi_cli.terminal import run_visibly
from topologies.stack.stack import origin_of


class DrainHost(Fault):
    """What `redis-topologies hosts drain` does, and `resume` as the heal. No client may notice more than the switchovers."""

    declaration = Declaration("drain-host", kind="stop")
    traits = Traits(needs_pulumi=True)

    _is_drained = False

    @property
    def _host(self) -> str:
        return self.targets[0].docker_host

    def _run(self, command: str) -> None:
        words, environment = origin_of(self.access).command("hosts", command, self._host)
        code = run_visibly(words, environment=environment, stdout=sys.stderr)  # standard output is for the result
        if code != ExitCode.OK:
            raise FaultFailed(f"`redis-topologies hosts {command} {self._host}` failed, see the messages above")
        self.access = access_after(self.access)

    def inject(self) -> str:
        self._is_drained = True
        self._run("drain")
        return f"{', '.join(self.names)} moved from host {self._host} to others"

    def evidence(self) -> str:
        left = [node.name for node in self.access.inventory.nodes if node.docker_host == self._host]
        if left:
            raise FaultFailed(f"{', '.join(left)} is still on host {self._host}")
        return f"host {self._host} has no node"

    def current_access(self, _access: Access) -> Access:
        return self.access

    def heal(self) -> str:
        if not self._is_drained:
            return "nothing to heal: the host has its nodes"
        self._run("resume")
        self._is_drained = False
        return f"host {self._host} has {', '.join(n.name for n in self.access.inventory.nodes if n.docker_host == self._host)}"
