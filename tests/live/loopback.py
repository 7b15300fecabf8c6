"""Plain `redis-server` processes on loopback, for tests that need no container. The program comes from conda-forge."""

import re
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


def cli(port, *words):
    """The output of redis-cli. Its options come first among the words."""
    command = [redis_program("redis-cli"), "-h", LOOPBACK, "-p", str(port), *map(str, words)]
    return subprocess.run(command, capture_output=True, text=True, timeout=60, check=True).stdout.strip()


def wait_for_output(port, expected, *words):
    def missing():
        output = cli(port, *words)
        return "" if expected in output else output or "no output"

    wait_until(f"port {port} to answer {words} with {expected}", missing, 60)


@contextmanager
def cluster(*lines):
    """Yield the ports of a cluster of two primaries. The default user must be open."""
    first_bus, second_bus = free_port(), free_port()
    with (
        redis_server("cluster-enabled yes", f"cluster-port {first_bus}", *lines) as first,
        redis_server("cluster-enabled yes", f"cluster-port {second_bus}", *lines) as second,
    ):
        cli(first, "cluster", "addslotsrange", 0, 8191)
        cli(second, "cluster", "addslotsrange", 8192, 16383)
        cli(first, "cluster", "meet", LOOPBACK, second, second_bus)
        for port in (first, second):
            wait_for_output(port, "cluster_state:ok", "cluster", "info")
        yield first, second


@contextmanager
def tls_server_without_name(folder):
    """Yield the port of a server whose certificate has no subjectAltName. Its CA is `ca.pem` in the folder."""
    script = """
    new="openssl req -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes"
    $new -x509 -subj /CN=ca -keyout ca.key -out ca.pem
    $new -subj /CN=Server-only -keyout key.pem | openssl x509 -req -CA ca.pem -CAkey ca.key -set_serial 2 -out cert.pem
    """
    subprocess.run(["sh", "-ec", script], cwd=folder, check=True, capture_output=True)
    files = (f"tls-cert-file {folder}/cert.pem", f"tls-key-file {folder}/key.pem")
    with redis_server(*files, "tls-auth-clients no", port_option="tls-port") as port:
        yield port


@contextmanager
def sentinel_with_user(primary_port, rules):
    """Yield the port of a sentinel whose only user is `watcher`, with the password `watch`. The primary's password is `data`."""
    users = ("user default off", f"user watcher on >watch {rules}", "user test on >test +@all")
    watch = (f"sentinel monitor main {LOOPBACK} {primary_port} 1", "sentinel auth-pass main data")
    run_id = re.search(r"run_id:(\w+)", cli(primary_port, "--pass", "data", "info"))[1]
    with redis_server(*users, *watch, is_sentinel=True) as port:
        wait_for_output(port, run_id, "--user", "test", "--pass", "test", "sentinel", "masters")
        yield port
