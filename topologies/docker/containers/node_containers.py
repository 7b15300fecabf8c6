"""Controls the containers of a stack's nodes: start, restart, kill, and find out why one does not run.

A restart sends SIGTERM, so a primary hands over before it stops (topologies/node/handover.sh). Volume, address and name stay.
"""

import logging
import re
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from datetime import datetime
from typing import Any

from docker.errors import APIError, NotFound

from topologies.docker.containers.container_paths import is_absent, modified_at
from topologies.docker.engine.stack_engines import StackEngines
from topologies.docker.images.deployed_image import deployed_image_id
from topologies.errors import CheckFailed, Unreachable
from topologies.remedies import Message, Remedy, advised
from topologies.stack.inventory import Inventory, NodeEntry
from topologies.util import real_time as time

ANSWER_SECONDS = 60
"""Timeout for a Docker request, on top of the node's stop timeout."""
LOG_LINES = 3
FAILED_STARTS = 3
SHORT_RUN_SECONDS = 10.0
"""Docker's own threshold for a successful container start."""
LONGEST_SAMPLE_SECONDS = 60.0
DATA = "/data"
END = "-- end --"
TRIES = 3
READ_WAITING = "if [ -s /tmp/node/waiting ]; then echo waiting yes; elif [ -e /tmp/node/waiting ]; then echo waiting no; fi"
"""Prints whether a node refuses to start because it would destroy data (topologies/node/newer_copy.sh)."""
EARLIER_WAITING_LINE = b"; or create /data/start-anyway to give that data up"
"""A node that release 0.8 or an earlier one has started has no such file. Its log ends like this while it waits."""
WAITING_POLL_SECONDS = 2.0
"""Reading that file starts a process in the container, which is too costly for every poll."""
LOGGED_REMEDIES = (Remedy.UP, Remedy.STATUS, Remedy.TAKEOVER, Remedy.REPAIR_WITH_LOSS)
_FATAL = "FATAL CONFIG FILE ERROR"
_SERVER_LINE = re.compile(r"\d+:[MS] ")

log = logging.getLogger(__name__)


def run_script(container: Any, script: str, tries: int = TRIES, **options: Any) -> tuple[int, str]:
    """Exit code and output of a shell script in a container; `options` go to `exec_run`. Raises docker's APIError.

    Docker may lose the output of a process that ends at once (moby issue 27289; seen on a busy machine, with exit code 0). So the
    output ends with a mark. A script that succeeds without its mark runs again, up to `tries` times in total.
    """
    code, text = 0, ""
    for _ in range(tries):
        answer = container.exec_run(["sh", "-c", f"{script}\n{{ code=$?; echo; echo {END}; exit $code; }}"], **options)
        code, text = answer.exit_code, answer.output.decode(errors="replace").strip()
        if code != 0 or text.endswith(END):
            break
    return code, text.removesuffix(END).strip()


def is_waiting(container: Any, printed: str) -> bool:
    """Whether a running node waits for a person, by what READ_WAITING has printed in it. Raises docker's APIError."""
    lines = printed.splitlines()
    if "waiting yes" in lines:
        return True
    if "waiting no" in lines:
        return False
    return EARLIER_WAITING_LINE in container.logs(tail=1)


class Containers:
    """The containers of one stack, on all its Docker hosts. All errors are Unreachable or CheckFailed."""

    def __init__(self, inventory: Inventory) -> None:
        self._stop_seconds = inventory.declared.limits.stop_timeout_seconds
        self.inventory = inventory
        self._restarts: dict[str, int] = {}
        self._not_waiting_at: dict[str, float] = {}
        self._engines = StackEngines(inventory, self._stop_seconds + ANSWER_SECONDS)

    def inspect(self, node: NodeEntry) -> dict[str, Any] | None:
        """The output of `docker inspect`; None when the container does not exist."""
        try:
            found: dict[str, Any] = self._engines.of(node).api.inspect_container(node.container)
        except NotFound:
            return None
        except APIError as error:
            raise Unreachable(f"{node.container} cannot be inspected: {error.explanation or error}") from None
        return found

    def image_id(self, node: NodeEntry) -> str:
        """The id of the stack's image on the node's Docker host."""
        return deployed_image_id(self._engines.of(node), self.inventory)

    def processor_share(self, node: NodeEntry) -> float | None:
        """A node's CPU usage in cores, sampled for about a second; None if it is not running."""
        found = self.inspect(node)
        if found is None or not found["State"]["Running"]:
            return None
        try:
            sample = self._engines.of(node).api.stats(node.container, stream=False)
        except APIError as error:
            raise Unreachable(f"{node.container} cannot be inspected: {error.explanation or error}") from None
        return share_of(sample)

    def has_run_for_long(self, node: NodeEntry) -> bool:
        """Whether a node has been up for more than SHORT_RUN_SECONDS, which rules out a restart loop."""
        found = self.inspect(node)
        if found is None or not found["State"]["Running"] or found["State"]["Restarting"]:
            return False
        return uptime_seconds(self._engines.of(node), found["State"]) > SHORT_RUN_SECONDS

    def restart(self, node: NodeEntry, patience_seconds: int | None = None) -> None:
        """Restart a node. `patience_seconds` overrides the declared stop timeout."""
        try:
            patience = self._stop_seconds if patience_seconds is None else patience_seconds
            self._engines.of(node).api.restart(node.container, timeout=patience)
        except NotFound:
            raise CheckFailed(self._missing(node)) from None
        except APIError as error:
            raise CheckFailed(f"{node.container} cannot be restarted: {error.explanation or error}") from None

    def start(self, nodes: Iterable[NodeEntry]) -> None:
        """Start stopped nodes in parallel."""
        self._each(nodes, lambda api, name: api.start(name))

    def stop(self, nodes: Iterable[NodeEntry], patience_seconds: int) -> None:
        """Stop nodes cleanly and in parallel. Docker kills those that take longer."""
        self._each(nodes, lambda api, name: api.stop(name, timeout=patience_seconds))

    def kill(self, nodes: Iterable[NodeEntry]) -> None:
        """Kill servers, without a handover. Docker does not start a container again that was killed on request."""

        def end(api: Any, name: str) -> None:
            state = api.inspect_container(name)["State"]
            if state["Running"] or state["Restarting"]:
                api.kill(name)
                api.wait(name)

        self._each(nodes, end)

    def run(self, node: NodeEntry, script: str) -> str:
        """Run a shell script in a node's container and return its output; raises CheckFailed when it fails.

        The script may run more than once.
        """
        try:
            code, output = run_script(self._engines.of(node).containers.get(node.container), script)
        except APIError as error:
            raise CheckFailed(f"nothing can be run in {node.container}: {error.explanation or error}") from None
        if code != 0:
            raise CheckFailed(f"a step failed in {node.container}: {output or f'code {code}'}")
        return output

    def lacks(self, node: NodeEntry, path: str) -> bool:
        """Whether Docker reports that a path does not exist in a node. This starts no process, so it is far faster than `run`."""
        return is_absent(self._engines.of(node), node.container, path)

    def modified_at(self, node: NodeEntry, path: str) -> datetime | None:
        """When a file or folder in a node was last modified; None if Docker does not tell. As fast as `lacks`."""
        return modified_at(self._engines.of(node), node.container, path)

    def make_like(self, pattern: NodeEntry, node: NodeEntry, image: str, user: str, label: str) -> None:
        """Start a container for `node` with the limits, capabilities and mounts of `pattern`, and the given label.

        Its data is on an anonymous volume, which is removed with the container.
        """
        found = self.inspect(pattern)
        if found is None:
            raise CheckFailed(self._missing(pattern))
        config = like(found, pattern, node, self.inventory.network.name, label) | {"Image": image, "User": user}
        try:
            api = self._engines.of(node).api
            api.create_container_from_config(config, name=node.container)
            api.start(node.container)
        except APIError as error:
            raise CheckFailed(f"{node.container} cannot be made: {error.explanation or error}") from None

    def remove(self, node: NodeEntry) -> None:
        """Kill and remove the container of a node, with its anonymous volumes. It may be gone already."""
        self._remove(self._engines.of(node).api, node.container)

    def labelled(self, label: str) -> Iterator[Any]:
        """All containers of this stack that carry `label`, running or not."""
        own = [f"redis-topologies.{name}" for name in ("stack", "owner")]
        values = (self.inventory.stack, self.inventory.owner)
        wanted = [label, *(f"{name}={value}" for name, value in zip(own, values, strict=True))]
        for engine in self._engines:
            yield from engine.containers.list(all=True, filters={"label": wanted}, ignore_removed=True)

    def remove_labelled(self, label: str) -> None:
        """Remove all containers of this stack that carry `label`, with their anonymous volumes."""
        for found in self.labelled(label):
            self._remove(found.client.api, found.id)

    def _remove(self, api: Any, name: str) -> None:
        try:
            api.remove_container(name, v=True, force=True)
        except NotFound:
            return
        except APIError as error:
            raise CheckFailed(f"{name} cannot be removed: {error.explanation or error}") from None

    def _each(self, nodes: Iterable[NodeEntry], do: Callable[[Any, str], None]) -> None:
        def one(node: NodeEntry) -> None:
            try:
                do(self._engines.of(node).api, node.container)
            except NotFound:
                raise CheckFailed(self._missing(node)) from None
            except APIError as error:
                raise CheckFailed(f"{node.container}: {error.explanation or error}") from None

        with ThreadPoolExecutor() as pool:
            list(pool.map(one, nodes))

    def _missing(self, node: NodeEntry) -> Message:
        return advised(f"there is no container {node.container}", Remedy.UP(self.inventory.stack))

    def gave_up(self, nodes: Iterable[NodeEntry]) -> Message | None:
        """Return why one of these unreachable nodes cannot start, or None if they all still may.

        A node cannot start if its container is gone, has exited, is in a restart loop, or waits for an operator's decision.
        """
        for node in nodes:
            found = self.inspect(node)
            if found is None:
                return self._missing(node)
            state, count = found["State"], int(found["RestartCount"])
            failed = count - self._restarts.setdefault(node.name, count) >= FAILED_STARTS
            failed |= count >= FAILED_STARTS and state["Status"] == "restarting" and ran_seconds(state) < SHORT_RUN_SECONDS
            failed |= state["Status"] == "running" and self._poll_waiting(node)
            if failed or state["Status"] == "exited":
                return advised(f"{node.name} does not start: ", self.last_words(node))
        return None

    def _poll_waiting(self, node: NodeEntry) -> bool:
        """Like `waits_for_a_person`, but it looks only every WAITING_POLL_SECONDS. Most nodes answer before the first look."""
        now = time.monotonic()
        if now - self._not_waiting_at.setdefault(node.name, now) < WAITING_POLL_SECONDS:
            return False
        if self.waits_for_a_person(node):
            return True
        self._not_waiting_at[node.name] = time.monotonic()
        return False

    def waits_for_a_person(self, node: NodeEntry) -> bool:
        """Whether a former primary starts no server, because a replica may have newer data and nobody has promoted it."""
        try:
            container = self._engines.of(node).containers.get(node.container)
            if container.status != "running":
                return False
            _, printed = run_script(container, READ_WAITING)
            return is_waiting(container, printed)
        except APIError as error:  # it may have stopped just now
            log.info("whether %s waits for a person is unknown: %s", node.name, error)
            return False

    def last_words(self, node: NodeEntry) -> Message:
        """The state of the container and the end of its log, with the advice that the node's scripts give there."""
        found = self.inspect(node)
        if found is None:
            return self._missing(node)
        text = f"{node.container} is {found['State']['Status']}; its log ends with: {relevant_lines(self._log(node, 60))}"
        possible = (remedy(self.inventory.stack) for remedy in LOGGED_REMEDIES)
        return Message.showing(text, (advice for advice in possible if f"`{advice.command()}`" in text))

    def last_line_of_server(self, node: NodeEntry) -> str:
        """The last line that the server itself has logged, and not a script or a child process. Empty if there is none."""
        lines = self._log(node, 200).splitlines()
        return next((line for line in reversed(lines) if _SERVER_LINE.match(line)), "")

    def _log(self, node: NodeEntry, lines: int) -> str:
        """The end of a node's log, or why it cannot be read."""
        try:
            tail: bytes = self._engines.of(node).api.logs(node.container, tail=lines)
        except APIError as error:
            return f"it cannot be read: {error.explanation or error}"
        return tail.decode(errors="replace")


def like(found: Mapping[str, Any], pattern: NodeEntry, node: NodeEntry, network: str, label: str) -> dict[str, Any]:
    """The configuration of a container for `node`, like the inspected one of `pattern`. Pure.

    It has no image and no environment: the new image may have another environment.
    """
    old, host = found["Config"], found["HostConfig"]

    def renamed(arguments: Sequence[str] | None) -> list[str]:
        """Replace the pattern's node name with the new node's at the end of path arguments."""
        return [
            text.removesuffix(pattern.name) + node.name if text.endswith(f"/{pattern.name}") else text for text in arguments or ()
        ]

    kept = ("StopTimeout", "StopSignal", "WorkingDir", "Entrypoint")
    published = {f"{inside}/tcp": [{"HostIp": node.host, "HostPort": str(outside)}] for inside, outside in node.published}
    labels = {name: value for name, value in (old.get("Labels") or {}).items() if name.startswith("redis-topologies.")}
    return {
        **{name: old[name] for name in kept if old.get(name)},
        "Hostname": node.name,
        "Cmd": renamed(old["Cmd"]),
        "Healthcheck": {**(old.get("Healthcheck") or {}), "Test": renamed((old.get("Healthcheck") or {}).get("Test"))},
        "Labels": {**labels, "redis-topologies.node": node.name, "redis-topologies.shard": str(node.shard), label: "yes"},
        "ExposedPorts": {port: {} for port in published},
        "Volumes": {DATA: {}},
        "HostConfig": {
            **host,
            "Binds": [bind for bind in host.get("Binds") or () if bind.split(":")[1] != DATA],
            "Mounts": [mount for mount in host.get("Mounts") or () if mount["Target"] != DATA],
            "PortBindings": published,
            "NetworkMode": network,
        },
        "NetworkingConfig": {"EndpointsConfig": {network: {"IPAMConfig": {"IPv4Address": node.address}}}},
    }


def uptime_seconds(engine: Any, state: Mapping[str, Any]) -> float:
    """How long a container has been running, by the clock of its Docker host; `state` as in its inspection."""
    return (datetime.fromisoformat(engine.info()["SystemTime"]) - datetime.fromisoformat(state["StartedAt"])).total_seconds()


def ran_seconds(state: Mapping[str, Any]) -> float:
    """How long the last process of a container ran, by the `State` of its inspection. Pure."""
    return (datetime.fromisoformat(state["FinishedAt"]) - datetime.fromisoformat(state["StartedAt"])).total_seconds()


def share_of(sample: Mapping[str, Any]) -> float | None:
    """CPU usage in cores between the two samples of a `docker stats` response; None if it has only one. Pure."""
    try:
        used = sample["cpu_stats"]["cpu_usage"]["total_usage"] - sample["precpu_stats"]["cpu_usage"]["total_usage"]
        seconds = (datetime.fromisoformat(sample["read"]) - datetime.fromisoformat(sample["preread"])).total_seconds()
    except KeyError:
        return None
    return used / 1e9 / seconds if 0 < seconds < LONGEST_SAMPLE_SECONDS else None


def relevant_lines(log: str) -> str:
    """The lines of a server's log that explain why it ended: a configuration error, else the last lines."""
    lines = [line.strip() for line in log.splitlines() if line.strip()]
    refused = max((number for number, line in enumerate(lines) if _FATAL in line), default=None)
    chosen = lines[-LOG_LINES:] if refused is None else lines[refused : refused + 4]
    return " | ".join(chosen) or "nothing"
