"""Faults of the server process and its container: killed, killed and kept down, hung, stopped."""

import time
from collections.abc import Mapping, Sequence

from docker.errors import APIError

from topologies.docker.containers.node_containers import uptime_seconds
from topologies.drills.faults.containers import StackContainers
from topologies.drills.faults.fault import Declaration, Fault, Traits, wait_for
from topologies.drills.faults.fault_failed import FaultFailed
from topologies.spec.default_objectives import failover_bound_seconds
from topologies.stack.inventory import NodeEntry

START_SECONDS = 30.0
RESTART_DELAY_SECONDS = 10.5
"""Docker restarts a container at once only if it has run for 10 s; otherwise after a delay that doubles each time. A drill soon
after another one must not measure that delay."""
CONFLICT = 409
FIND_SERVER = (
    "for p in /proc/[0-9]*; do read -r c < $p/comm 2>/dev/null || continue; "
    'case "$c" in redis-server|valkey-server|redis-sentinel|valkey-sentinel|haproxy) echo ${p#/proc/};; esac; done'
)
"""Prints the process ids of the servers in a container. Official images have no procps."""


def signal_server(containers: StackContainers, node: NodeEntry, signal: str) -> str:
    """Signal a node's server from inside its container, so that Docker's restart policy still applies.

    Returns the process ids. The container may end with the server, before the shell that killed it does.
    """
    script = f'pids=$({FIND_SERVER}); [ -n "$pids" ] || {{ echo no server runs; exit 1; }}; echo $pids; kill -{signal} $pids'
    return containers.run(node, script, may_die=signal == "KILL")


def server_states(containers: StackContainers, node: NodeEntry) -> str:
    """State letters of the servers in a container (T: stopped by a signal); empty if none runs."""
    script = f"for p in $({FIND_SERVER}); do sed 's/.*) //' /proc/$p/stat | cut -c 1; done"
    return "".join(containers.run(node, script, check=False).split())


def resume_server(containers: StackContainers, node: NodeEntry) -> bool:
    """SIGCONT to the server of a node if it is stopped by a signal; returns whether it was."""
    state = containers.state(node)
    if not state["Running"] or state["Paused"] or "T" not in server_states(containers, node):
        return False
    signal_server(containers, node, "CONT")
    wait_for(f"{node.name} running again", lambda: None if "T" in server_states(containers, node) else "running")
    return True


def restart_hung_server(containers: StackContainers, node: NodeEntry) -> bool:
    """Kill everything in the container of a node if its server is stopped by a signal, and start it; returns whether it was."""
    if not containers.state(node)["Running"] or "T" not in server_states(containers, node):
        return False
    containers.order(node, "kill", "SIGKILL")
    wait_for(f"the end of {node.name}", lambda: None if containers.state(node)["Running"] else "ended", START_SECONDS)
    return ensure_running(containers, node)


def ensure_running(containers: StackContainers, node: NodeEntry) -> bool:
    """Start or unpause the container of a node unless it runs; returns whether anything had to be done."""
    changed = False

    def look() -> str | None:
        nonlocal changed
        state = containers.state(node)
        try:
            if state["Paused"]:
                containers.of(node).unpause()
                changed = True
            elif state["Status"] in ("exited", "created", "dead"):
                containers.of(node).start()
                changed = True
            elif state["Running"] and not state["Restarting"]:
                return "running"
        except APIError as error:
            if error.response is None or error.response.status_code != CONFLICT:  # else its state changed meanwhile
                raise FaultFailed(f"{node.container} cannot be started: {error.explanation or error}") from None
        return None

    wait_for(f"{node.container} running", look, START_SECONDS)
    return changed


def ensure_all_running(containers: StackContainers, nodes: Sequence[NodeEntry]) -> str:
    """`ensure_running` for several nodes; returns what was done."""
    changed = containers.each(nodes, lambda node: ensure_running(containers, node))
    started = [node.name for node, was_changed in zip(nodes, changed, strict=True) if was_changed]
    return f"{', '.join(started)} started again" if started else "all containers run"


class CrashRestart(Fault):
    """SIGKILL to the server, with the container's restart policy in force. It may restart before the failure is detected."""

    declaration = Declaration("crash-restart", kind="restart", summary="the server is killed, and its restart policy applies")
    traits = Traits(ends_servers=True, kills_servers=True)

    _started: Mapping[str, str] = {}

    def prepare(self) -> None:
        def restarts_at_once(node: NodeEntry) -> str | None:
            uptime = uptime_seconds(self.containers.engines.of(node), self.containers.state(node))
            return "yes" if uptime >= RESTART_DELAY_SECONDS else None

        self.for_each_target(f"an uptime of {RESTART_DELAY_SECONDS} s", restarts_at_once, START_SECONDS)
        self._note_starts()

    def _note_starts(self) -> None:
        self._started = {node.name: self.containers.state(node)["StartedAt"] for node in self.targets}

    def inject(self) -> str:
        processes = self.containers.each(self.targets, lambda node: signal_server(self.containers, node, "KILL"))
        return "SIGKILL to " + ", ".join(f"process {pid} of {name}" for name, pid in zip(self.names, processes, strict=True))

    def evidence(self) -> str:
        def ended(node: NodeEntry) -> str | None:
            state = self.containers.state(node)
            if state["Running"] and not state["Restarting"] and state["StartedAt"] == self._started.get(node.name):
                return None
            return f"{node.name} ended" + (" and was started again" if state["Running"] else f" with {state['ExitCode']}")

        # The container of a primary may stay until it has a successor (topologies/node/crash.sh).
        return self.for_each_target("the end", ended, START_SECONDS + failover_bound_seconds(self.containers.inventory.declared))

    def heal(self) -> str:
        return ensure_all_running(self.containers, self.targets)


class Crash(Fault):
    """SIGKILL to the whole container. It stays down, because Docker does not restart a container after `docker kill`."""

    declaration = Declaration("crash", kind="crash", summary="the container is killed, and stays down")
    traits = Traits(ends_servers=True, kills_servers=True)

    def inject(self) -> str:
        self.containers.each(self.targets, lambda node: self.containers.order(node, "kill", "SIGKILL"))
        return f"SIGKILL to everything in {', '.join(self.names)}, kept down"

    def evidence(self) -> str:
        def down(node: NodeEntry) -> str | None:
            state = self.containers.state(node)
            return None if state["Running"] else f"{node.name} is down with {state['ExitCode']}"

        return self.for_each_target("the end", down)

    def heal(self) -> str:
        return ensure_all_running(self.containers, self.targets)


class Hang(Fault):
    """SIGSTOP to the server: connections stay open, nothing is answered. Healed by SIGCONT."""

    declaration = Declaration("hang", kind="hang", summary="the server is frozen, and its connections stay open")

    def inject(self) -> str:
        processes = self.containers.each(self.targets, lambda node: signal_server(self.containers, node, "STOP"))
        return "SIGSTOP to " + ", ".join(f"process {pid} of {name}" for name, pid in zip(self.names, processes, strict=True))

    def evidence(self) -> str:
        def stopped(node: NodeEntry) -> str | None:
            states = server_states(self.containers, node)
            return f"{node.name} is in state {states}" if set(states) == {"T"} else None

        return self.for_each_target("state T", stopped)

    def heal(self) -> str:
        if self.scene.is_taken_over:
            return self._restart()
        resumed = self.containers.each(self.targets, lambda node: resume_server(self.containers, node))
        names = [name for name, was_stopped in zip(self.names, resumed, strict=True) if was_stopped]
        return f"SIGCONT to {', '.join(names) or 'nobody'}"

    def _restart(self) -> str:
        """After a manual takeover, a resumed primary would still act as primary."""
        restarted = self.containers.each(self.targets, lambda node: restart_hung_server(self.containers, node))
        names = [name for name, was_stopped in zip(self.names, restarted, strict=True) if was_stopped]
        others = ensure_all_running(self.containers, self.targets)
        return f"{', '.join(names)} killed and started again" if names else others


class Stop(Fault):
    """`docker stop`: SIGTERM, and as much time as the container was given. A primary hands over first."""

    declaration = Declaration("stop", kind="stop", summary="the container is stopped cleanly, and stays down")
    traits = Traits(ends_servers=True, hits_endpoints=True)

    def inject(self) -> str:
        def stop(node: NodeEntry) -> float:
            began = time.monotonic()
            self.containers.order(node, "stop")
            return time.monotonic() - began

        seconds = self.containers.each(self.targets, stop)
        return "docker stop of " + ", ".join(f"{name} ({took:.1f} s)" for name, took in zip(self.names, seconds, strict=True))

    def evidence(self) -> str:
        states = {node.name: self.containers.state(node) for node in self.targets}
        running = [name for name, state in states.items() if state["Running"]]
        if running:
            raise FaultFailed(f"{', '.join(running)} still runs")
        return ", ".join(f"{name} ended with {state['ExitCode']}" for name, state in states.items())

    def heal(self) -> str:
        return ensure_all_running(self.containers, self.targets)
