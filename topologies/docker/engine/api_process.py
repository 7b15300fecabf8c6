"""Stands in for `docker run --rm --interactive` and `docker exec --interactive` where the `docker` command is missing.

usage: api_process.py HOST run CONFIG [ARGUMENT...]      CONFIG is the JSON body of the API's request to create the container
       api_process.py HOST exec CONTAINER PROGRAM [ARGUMENT...]

Input, output and exit code are those of the program. As with `docker run`, 125 means that Docker has failed.
"""

import json
import os
import select
import socket
import ssl
import struct
import sys
from contextlib import suppress
from typing import Any

from docker.errors import APIError, DockerException

from topologies.docker.engine.docker_client import docker_client
from topologies.errors import ToolkitError
from topologies.util.waiting import wait_until

DOCKER_FAILED = 125
CHUNK_BYTES = 256 * 1024
FRAME = struct.Struct("!BxxxI")
"""Docker puts the number of the stream and the length before each piece of output."""
NOT_READY = (BlockingIOError, ssl.SSLWantReadError, ssl.SSLWantWriteError)
EXIT_SECONDS = 10.0


def run(api: Any, config: dict[str, Any], arguments: list[str]) -> int:
    config["Cmd"] += arguments
    config |= {"OpenStdin": True, "StdinOnce": True, "AttachStdin": True, "AttachStdout": True, "AttachStderr": True}
    config["HostConfig"] |= {"AutoRemove": True, "LogConfig": {"Type": "none"}}
    container = api.create_container_from_config(config, config.pop("Name"))["Id"]
    attached = api.attach_socket(container, params={"stdin": 1, "stdout": 1, "stderr": 1, "stream": 1})
    # Docker sends the headers once it waits, and the body at the end. After the start, the container could be gone already.
    ending = api.post(api._url("/containers/{0}/wait", container), params={"condition": "removed"}, stream=True, timeout=None)
    api.start(container)
    _copy_streams(attached)
    return int(ending.json()["StatusCode"])


def execute(api: Any, container: str, command: list[str]) -> int:
    process = api.exec_create(container, command, stdin=True)["Id"]
    _copy_streams(api.exec_start(process, socket=True))
    wait_until(f"the end of {command[0]}", lambda: "it runs" if api.exec_inspect(process)["Running"] else None, EXIT_SECONDS)
    return int(api.exec_inspect(process)["ExitCode"])


def _copy_streams(attached: Any) -> None:
    """Copy our input to the program, and its output to ours, until the output ends.

    One thread does both, because two must not use a TLS connection at the same time.
    """
    connection: socket.socket = getattr(attached, "_sock", attached)
    connection.setblocking(False)
    output = bytearray()
    with suppress(*NOT_READY):
        output += attached._response.raw._fp.fp.read1(CHUNK_BYTES)  # what has arrived together with the headers
    unsent = b""
    inputs = [sys.stdin.fileno()]
    while True:
        _write_frames(output)
        readable, _writable, _ = select.select([connection, *([] if unsent else inputs)], [connection] if unsent else [], [])
        if sys.stdin.fileno() in readable:
            unsent = os.read(sys.stdin.fileno(), CHUNK_BYTES)
            if not unsent:
                inputs.clear()
                with suppress(OSError):
                    socket.socket.shutdown(connection, socket.SHUT_WR)  # SSLSocket's own method would stop decrypting
        if unsent:
            unsent = _send(connection, unsent)
        if connection in readable and not _receive(connection, output):
            return


def _send(connection: socket.socket, data: bytes) -> bytes:
    """Return what is still to be sent."""
    try:
        return data[connection.send(data) :]
    except NOT_READY:
        return data
    except OSError:  # the program has ended, and its output says why
        return b""


def _receive(connection: socket.socket, output: bytearray) -> bool:
    """Return whether more may come. A chunk is larger than a TLS record, so no decrypted data stays hidden from `select`."""
    try:
        data = connection.recv(CHUNK_BYTES)
    except NOT_READY:
        return True
    except ConnectionResetError, ssl.SSLEOFError:
        return False
    output += data
    return bool(data)


def _write_frames(output: bytearray) -> None:
    """Write the complete frames, and leave the rest."""
    while len(output) >= FRAME.size:
        number, length = FRAME.unpack_from(output)
        end = FRAME.size + length
        if len(output) < end:
            return
        stream = sys.stdout if number == 1 else sys.stderr
        stream.buffer.write(output[FRAME.size : end])
        stream.buffer.flush()
        del output[:end]


def main() -> int:
    host, verb, subject, *arguments = sys.argv[1:]
    try:
        api = docker_client(host).api
        return run(api, json.loads(subject), arguments) if verb == "run" else execute(api, subject, arguments)
    except (DockerException, ToolkitError, OSError) as error:
        print(error.explanation if isinstance(error, APIError) else error, file=sys.stderr)
        return DOCKER_FAILED


if __name__ == "__main__":
    sys.exit(main())
