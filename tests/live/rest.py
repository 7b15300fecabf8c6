"""Debian's restic-rest-server for the time of a test: a backup repository elsewhere, behind a password and a private CA."""

import base64
import contextlib
import hashlib
import secrets
import socket
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from docker.errors import APIError, NotFound

from tests.live.harness import Stack, engine
from tests.live.receivers import bridge_address
from tests.waiting import wait_until
from topologies.plan.nodes import CLIENT_IMAGE

USER = "backups"
FOLDER = "/tmp/data"  # noqa: S108 - the container's own
SERVE = f"""
mkdir -p {FOLDER} && cd {FOLDER} && echo "$LOGIN" > .htpasswd || exit 1
[ -e ca.pem ] || openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -keyout key.pem -out ca.pem \\
    -subj "/CN=t-rest" -addext "subjectAltName=IP:$KNOWN_AS"
exec restic-rest-server $OPTIONS --tls --tls-cert ca.pem --tls-key key.pem --path {FOLDER} --listen "$LISTEN"
"""


@dataclass(frozen=True)
class RestServer:
    """`place` is the repository as a spec names it, `ca_file` the certificate that its own is checked with."""

    name: str
    place: str
    ca_file: str
    password: str

    @property
    def settings(self) -> dict[str, str]:
        """Fields of a spec's `backup` section, for backups by command."""
        return {"repository": self.place, "ca": self.ca_file, "schedule": "never"}

    @property
    def overrides(self) -> dict[str, str]:
        """The same as configuration of a stack."""
        return {f"backup.{name}": value for name, value in self.settings.items()}

    def tell(self, stack: Stack) -> None:
        """Let a stack know user and password."""
        stack.script("backup", "secret", "RESTIC_REST_USERNAME", text=USER).ok()
        stack.script("backup", "secret", "RESTIC_REST_PASSWORD", text=self.password).ok()

    @contextmanager
    def asleep(self) -> Iterator[None]:
        """It takes connections and answers nothing."""
        container = engine().containers.get(self.name)
        container.pause()
        try:
            yield
        finally:
            container.unpause()

    @contextmanager
    def slow(self) -> Iterator[None]:
        """It has a twenty-fifth of a processor, also when it is started anew."""
        container = engine().containers.get(self.name)
        container.update(cpu_period=100_000, cpu_quota=4_000)
        try:
            yield
        finally:
            container.update(cpu_period=100_000, cpu_quota=-1)

    @contextmanager
    def down(self) -> Iterator[None]:
        """Nobody listens; what is stored is there again afterwards."""
        container = engine().containers.get(self.name)
        container.kill()
        try:
            yield
        finally:
            container.start()

    def remove(self) -> None:
        """From now on nobody answers; what is stored goes with it."""
        with contextlib.suppress(NotFound, APIError):
            engine().containers.get(self.name).remove(force=True, v=True)


def unused_place() -> tuple[str, int]:
    """An address of the engine's machine that containers of every network reach, with a port that nobody listens on."""
    gateway = bridge_address()
    with socket.socket() as probe:
        probe.bind((gateway, 0))
        return str(gateway), int(probe.getsockname()[1])


@contextmanager
def rest_server(
    checks_uploads: bool = True, folder: str = "shop", is_append_only: bool = False, known_as: str = ""
) -> Iterator[RestServer]:
    """A server that is gone afterwards, with what it stored. One that does not check uploads can be given damaged files.

    `known_as` is its address for clients, if the test forwards the same port from there.
    """
    (host, port), password = unused_place(), secrets.token_hex(8)
    login = base64.b64encode(hashlib.sha1(password.encode()).digest()).decode()  # noqa: S324 - the format of htpasswd
    name, temporary = f"t-rest-{port}", tempfile.TemporaryDirectory()
    server = RestServer(name, f"rest:https://{known_as or host}:{port}/{folder}/", f"{temporary.name}/ca.pem", password)
    engine().containers.run(
        CLIENT_IMAGE, ["-c", SERVE], entrypoint="sh", detach=True, network_mode="host", name=server.name,
        environment={
            "LOGIN": f"{USER}:{{SHA}}{login}", "LISTEN": f"{host}:{port}", "KNOWN_AS": known_as or host,
            "OPTIONS": f"{'' if checks_uploads else '--no-verify-upload'} {'--append-only' if is_append_only else ''}",
        },
    )  # fmt: skip
    try:
        wait_until("the REST server", lambda: "" if listens(host, port) else "nobody listens", 20)
        certificate: Any = engine().containers.get(name).exec_run(["cat", f"{FOLDER}/ca.pem"]).output
        Path(server.ca_file).write_bytes(certificate)
        yield server
    finally:
        server.remove()
        temporary.cleanup()


def listens(host: str, port: int) -> bool:
    """Whether somebody takes connections there."""
    try:
        socket.create_connection((host, port), 1).close()
    except OSError:
        return False
    return True
