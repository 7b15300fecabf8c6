"""Takes the place of `ssh` for Pulumi's Docker provider, which runs that for each connection.

It connects its input and output to the command's multiplexer. Every other call goes to the real `ssh`.
"""

import contextlib
import os
import socket
import sys
import threading

from topologies.util.ssh.destination import parse_arguments
from topologies.util.ssh.http_messages import PIECE_BYTES
from topologies.util.ssh.shared_multiplexers import multiplexer_socket, without_wrapper

FAILED = 255
"""The exit code of `ssh` for its own errors."""


def main() -> None:
    try:
        if (destination := parse_arguments(sys.argv[1:])) is None:
            os.execvpe("ssh", ["ssh", *sys.argv[1:]], without_wrapper(os.environ))  # noqa: S606 - no shell
        multiplexer = socket.socket(socket.AF_UNIX)
        multiplexer.connect(str(multiplexer_socket(destination)))
        threading.Thread(target=_upload, args=(multiplexer,), daemon=True).start()
        while data := multiplexer.recv(PIECE_BYTES):
            sys.stdout.buffer.write(data)
            sys.stdout.flush()
    except OSError as error:
        print(f"ssh: {error}", file=sys.stderr)
        sys.exit(FAILED)


def _upload(multiplexer: socket.socket) -> None:
    with contextlib.suppress(OSError):  # the main thread notices that the multiplexer has closed the connection
        while data := os.read(0, PIECE_BYTES):
            multiplexer.sendall(data)
        multiplexer.shutdown(socket.SHUT_WR)
