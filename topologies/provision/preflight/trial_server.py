"""Sends commands to the server of a temporary node. That has no network, so the client runs in its container."""

import json
from collections.abc import Sequence

from docker.errors import APIError
from docker.models.containers import Container

from topologies.docker.containers.node_containers import run_script
from topologies.errors import Unreachable
from topologies.plan.config_files import SCRIPTS, TLS_ARGUMENT
from topologies.plan.nodes import PlannedNode
from topologies.servers.replies import Reply
from topologies.servers.server_connection import Refused, Word, worked

REPLY_SECONDS = 30
ERROR = "error:"
"""Precedes the JSON of a reply that is an error."""
CLIENT = f"""
shared=$FOLDER/$KIND
. "$FOLDER/$NODE/node.env" && . "$FOLDER/{SCRIPTS}/common.sh" || exit
printf %s "$COMMANDS" | reply_seconds={REPLY_SECONDS} me -2 --json
"""


class TrialServer:
    """A `Server` that is asked as `admin`. `folder` has the node's files."""

    def __init__(self, container: Container, node: PlannedNode, folder: str) -> None:
        self._container = container
        self._environment = {"FOLDER": folder, "NODE": node.name, "KIND": node.kind, "TLS": TLS_ARGUMENT if node.tls_port else ""}

    def answers(self) -> bool:
        try:
            return self.ask("PING") == "PONG"
        except Refused as error:
            return str(error).startswith("MASTERDOWN")  # a replica with `replica-serve-stale-data no`
        except Unreachable:
            return False

    def ask(self, *command: Word) -> Reply:
        return worked(self.try_all([command])[0])

    def try_all(self, commands: Sequence[Sequence[Word]]) -> list[Reply | Refused]:
        """Raises Unreachable unless each command gets a reply."""
        environment = {**self._environment, "COMMANDS": "".join(map(_line, commands))}
        try:
            code, output = run_script(self._container, CLIENT, environment=environment)
        except APIError as error:
            raise Unreachable(f"the temporary server has ended: {error.explanation or error}") from None
        lines = output.splitlines()
        if code != 0 or len(lines) != len(commands):
            raise Unreachable(f"the temporary server has answered {len(lines)} of {len(commands)} commands")
        return [_reply(line) for line in lines]


def _line(command: Sequence[Word]) -> str:
    """The client reads words in double quotes, with the escapes of JSON."""
    return " ".join(json.dumps(str(word), ensure_ascii=False) for word in command) + "\n"


def _reply(line: str) -> Reply | Refused:
    if line.startswith(ERROR):
        return Refused(json.loads(line.removeprefix(ERROR)))
    try:
        reply: Reply = json.loads(line)
    except ValueError:
        raise Unreachable(f"the temporary server's client says: {line}") from None
    return reply
