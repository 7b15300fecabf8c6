"""Plain `redis-server` processes on loopback, for tests that need no container. The program comes from conda-forge."""

import socket
import subprocess
import tempfile
from contextlib import contextmanager
from pathlib import Path

from tests.live.tools import conda_program
from tests.waiting import wait_until

LOOPBACK = "127.0.0.1"


def free_port():
    with socket.create_server((LOOPBACK, 0)) as probe:
        return probe.getsockname()[1]


def redis_program(name):
    return conda_program("redis-server=8", name)


@contextmanager
def listening(arguments, port):
    """Run a program until the block ends, and yield its process as soon as it accepts connections."""

    def refusal():
        assert process.poll() is None, f"{arguments[0]} exited with code {process.returncode}"
        try:
            socket.create_connection((LOOPBACK, port), timeout=5).close()
        except OSError as error:
            return str(error)
        return ""

    with subprocess.Popen(arguments) as process:
        try:
            wait_until(f"{arguments[0]} to listen on port {port}", refusal, 60)
            yield process
        finally:
            process.kill()


@contextmanager
def redis_server(*lines, is_sentinel=False, port_option="port"):
    """Yield the port of a server with these lines of configuration. With `port_option` "tls-port", it speaks only TLS."""
    port = free_port()
    with tempfile.TemporaryDirectory() as folder:
        common = ["port 0", f"{port_option} {port}", f"bind {LOOPBACK}", f"dir {folder}", "loglevel warning"]
        data = [] if is_sentinel else ['save ""', "repl-diskless-sync-delay 0"]
        file = Path(folder, "redis.conf")
        file.write_text("\n".join([*common, *data, *lines, ""]))
        with listening([redis_program("redis-server"), file, *(["--sentinel"] if is_sentinel else [])], port):
            yield port
