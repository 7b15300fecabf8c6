"""Before the fault, tries everything that the clients of an external Redis will send, with those very clients.

The trial has a process of its own, as the load has, because the clients change redis-py's TLS for their whole process.

    {"do": "try", "primaries": {shard: [host, port]}} -> {} or {"problem": sentence, "is_unreachable": …}
"""

import json
import sys
from collections.abc import Mapping
from contextlib import closing
from dataclasses import replace
from typing import Any

import redis

from topologies.drills.external.address import Address, Server, name_of
from topologies.drills.external.layout import FIRST_TIMEOUTS, NO_STREAMS, explain
from topologies.drills.load import connections
from topologies.drills.load.client_agent import answer, serve
from topologies.drills.load.client_thread import key_of
from topologies.drills.load.process_settings import ClientSettings, LaneSettings
from topologies.errors import CheckFailed, ToolkitError, Unreachable
from topologies.servers.foreign_server import is_unknown_command

LANES = 16
"""How many keys are tried. Behind a proxy, they lie on different servers."""
STREAM_COMMANDS = ("XADD", "XRANGE")
CONNECTING = "a command with which clients connect"


def _explain(address: Address, server: Server, command: str, error: Exception) -> ToolkitError:
    refusal = _reply_behind(error)
    if refusal is None:
        return explain(address, server, error)
    return CheckFailed(f"{name_of(server)} {_what_is_missing(command, refusal)}")


def _what_is_missing(command: str, refusal: redis.ResponseError) -> str:
    """The rest of a sentence that begins with the name of the server."""
    reply = str(refusal).rstrip(".")
    if isinstance(refusal, redis.ReadOnlyError):
        return "is a replica; name the primary, or a sentinel"
    if isinstance(refusal, redis.exceptions.MovedError):
        return "redirects to another node, but shows no slots; allow CLUSTER SLOTS, or name a node of the cluster"
    if isinstance(refusal, redis.exceptions.NoPermissionError):
        advice = "choose keys that it may use with --prefix" if "to access" in reply else "allow that command"
        return f"refuses this login: {reply}; {advice}"
    if is_unknown_command(refusal) and command in STREAM_COMMANDS:
        return NO_STREAMS
    if command == "XADD":
        return f"refuses the drill's writes, which are XADD with an explicit id: {reply}"
    return f"refuses {command}, which the drill needs: {reply}"


def _reply_behind(error: BaseException | None) -> redis.ResponseError | None:
    """A cluster client hides a server's reply behind errors of its own."""
    while error is not None and not isinstance(error, redis.ResponseError):
        error = error.__cause__ or error.__context__
    return error


class _Trial:
    def __init__(self, settings: ClientSettings, address: Address, primaries: Mapping[str, Server]) -> None:
        self._settings = settings
        self._address = address
        self._primaries = primaries

    def run(self) -> None:
        """Raises CheckFailed or Unreachable."""
        try:
            client = connections.connect(self._settings)
        except (redis.RedisError, redis.exceptions.RedisClusterException, OSError) as error:
            raise _explain(self._address, self._settings.endpoint, CONNECTING, error) from None
        with closing(client):
            for lane in self._settings.lanes[: max(LANES, len(self._primaries))]:  # they are dealt to the shards in turn
                self._try_lane(client, lane)

    def _try_lane(self, client: connections.Client, lane: LaneSettings) -> None:
        key = key_of(self._settings, lane, 1)
        self._send(client, lane, "UNLINK", key)  # first, so that nothing is written that cannot be removed
        self._send(client, lane, "XRANGE", key, 0, 1)
        try:
            self._send(client, lane, "XADD", key, "1-0", "v", "trial")
        finally:
            self._send(client, lane, "UNLINK", key)

    def _send(self, client: connections.Client, lane: LaneSettings, command: str, *arguments: object) -> None:
        try:
            client.execute_command(command, *arguments)
        except (redis.RedisError, redis.exceptions.RedisClusterException, OSError) as error:
            host, port = self._primaries[str(lane.shard)]
            raise _explain(self._address, (host, port), command, error) from None


def main() -> None:
    """Serve commands until standard input ends."""
    settings = replace(
        ClientSettings.from_data(json.loads(sys.stdin.readline())),
        connect_timeout=FIRST_TIMEOUTS.connect_seconds,
        request_timeout=FIRST_TIMEOUTS.command_seconds,
    )
    assert settings.external is not None  # noqa: S101 - only an external Redis has a trial
    address = settings.external.address
    connections.encrypt_for(address)

    def try_clients(request: dict[str, Any]) -> dict[str, Any]:
        try:
            _Trial(settings, address, request["primaries"]).run()
        except (CheckFailed, Unreachable) as error:
            return {"problem": str(error), "is_unreachable": isinstance(error, Unreachable)}
        return {}

    answer({"ready": True})
    serve({"try": try_clients})
