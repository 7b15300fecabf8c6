"""Reads the container logs of a stack, on all its Docker hosts."""

import re
from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Any

from docker.errors import APIError, NotFound

from topologies.docker.engine.stack_engines import StackEngines
from topologies.errors import Unreachable
from topologies.stack.inventory import NodeEntry

_STAMPED = re.compile(r"^(\d{4}-\d\d-\d\dT[\d:.]+Z) (.*)$", re.MULTILINE)


@dataclass(frozen=True)
class StackContainer:
    """`name` is that of the container without the stack's prefix, such as `node-1` or `backup-agent`."""

    name: str
    container: str
    docker_host: str


@dataclass(frozen=True)
class LogLine:
    """`timestamp` is Docker's: UTC with nine decimals, so it sorts as text."""

    timestamp: str
    node: str
    text: str


class NodeLogs:
    """Each `read` returns the lines that are new. It asks by container name, so it follows restarts and replacements.

    The first one returns the last `tail` lines of each container between two Unix times. Afterwards `cut` names the containers
    that had more, and `too_new` has the time of creation of those that are newer than the beginning of that time.
    """

    def __init__(
        self,
        engines: StackEngines,
        nodes: Sequence[NodeEntry | StackContainer],
        tail: int | None,
        since: float | None = None,
        until: float | None = None,
    ) -> None:
        self._engines = engines
        self._nodes = nodes
        self._tail = tail
        self._window = {name: value for name, value in (("since", since), ("until", until)) if value is not None}
        self._latest: dict[str, str] = {}
        self.cut: list[str] = []
        self.too_new: dict[str, float] = {}

    def read(self) -> tuple[list[LogLine], dict[str, str]]:
        """The new lines of all nodes in order of time, and by node why it could not be read."""
        lines: list[LogLine] = []
        problems = {}
        for node in self._nodes:
            try:
                lines += self._new_lines(node)
            except NotFound:
                problems[node.name] = f"there is no container {node.container}"
            except APIError as error:
                problems[node.name] = str(error.explanation or error)
            except Unreachable as error:
                problems[node.name] = str(error)
        return sorted(lines, key=lambda line: line.timestamp), problems

    def _new_lines(self, node: NodeEntry | StackContainer) -> list[LogLine]:
        api = self._engines.on(node.docker_host).api
        if latest := self._latest.get(node.name, ""):
            since = int(datetime.fromisoformat(latest).timestamp())
            lines = [line for line in _lines(api, node, since=since) if line.timestamp > latest]
        else:
            lines = self._first_lines(api, node)
        self._latest[node.name] = max((line.timestamp for line in lines), default=latest)
        return lines

    def _first_lines(self, api: Any, node: NodeEntry | StackContainer) -> list[LogLine]:
        if self._window:
            created_at = datetime.fromisoformat(api.inspect_container(node.container)["Created"]).timestamp()
            if created_at > min(self._window.values()):
                self.too_new[node.name] = created_at
        if self._tail is None:
            return _lines(api, node, **self._window)
        # Docker takes the tail first, and only then leaves out what is later than `until`.
        lines = _lines(api, node, tail="all" if "until" in self._window else self._tail + 1, **self._window)
        if len(lines) > self._tail:
            self.cut.append(node.name)
        return lines[-self._tail :]


def _lines(api: Any, node: NodeEntry | StackContainer, **options: object) -> list[LogLine]:
    log = api.logs(node.container, timestamps=True, **options).decode(errors="backslashreplace")
    return [LogLine(timestamp, node.name, text) for timestamp, text in _STAMPED.findall(log)]
