"""Reads the container logs of a stack's nodes, on all its Docker hosts."""

import re
from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime

from docker.errors import APIError, NotFound

from topologies.docker.engine.stack_engines import StackEngines
from topologies.errors import Unreachable
from topologies.stack.inventory import NodeEntry

_STAMPED = re.compile(r"^(\d{4}-\d\d-\d\dT[\d:.]+Z) (.*)$", re.MULTILINE)


@dataclass(frozen=True)
class LogLine:
    """`timestamp` is Docker's: UTC with nine decimals, so it sorts as text."""

    timestamp: str
    node: str
    text: str


class NodeLogs:
    """Each `read` returns the lines that are new. It asks by container name, so it follows restarts and replacements."""

    def __init__(self, engines: StackEngines, nodes: Sequence[NodeEntry], tail: int) -> None:
        self._engines = engines
        self._nodes = nodes
        self._tail = tail
        self._latest: dict[str, str] = {}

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

    def _new_lines(self, node: NodeEntry) -> list[LogLine]:
        latest = self._latest.get(node.name, "")
        start = {"since": int(datetime.fromisoformat(latest).timestamp())} if latest else {"tail": self._tail}
        log = self._engines.of(node).api.logs(node.container, timestamps=True, **start).decode(errors="backslashreplace")
        lines = [LogLine(timestamp, node.name, text) for timestamp, text in _STAMPED.findall(log) if timestamp > latest]
        self._latest[node.name] = max((line.timestamp for line in lines), default=latest)
        return lines
