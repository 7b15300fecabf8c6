"""Lets time pass for an installed toolkit, runs the production page's cron line, and connects as an application of that day."""

import dataclasses
import json
import re
import subprocess
import tempfile
import time
from pathlib import Path
from subprocess import PIPE
from urllib.parse import urlsplit

from tests.live.harness import ROOT
from tests.live.new_user import give_to_user

PAGE = ROOT / "docs" / "production.md"
DAY = 86400

ISSUED_EARLIER = """
from datetime import UTC, datetime, timedelta
from functools import partial
from topologies.security import certificate_authority as module

module.new_authority = partial(module.new_authority, now=datetime.now(UTC) - timedelta(days={authority_days}))
module.issue = partial(module.issue, now=datetime.now(UTC) - timedelta(days={node_days}))
"""
"""For the first `up`: the stack begins with old certificates, and everything after it runs on the real clock."""

LATER = """
import time
from datetime import timedelta
from types import SimpleNamespace
import time_machine
from grpc._cython import cygrpc
from topologies.security import certificate_authority

certificate_authority.CLOCK_SKEW = timedelta(days=12 * 365)
time_machine.travel(time.time() + {days} * 86400).start()
cygrpc.time = SimpleNamespace(time=time_machine.escape_hatch.time.time, sleep=time.sleep)  # its deadlines go to C code
time_machine.escape_hatch = None  # or topologies.util.real_time would use it
"""
"""Moves the clock of the toolkit's processes. Containers keep the real one, so certificates begin early enough for both."""


def with_startup_code(user, code):
    """The same user, whose Python runs `code` first. It gets a new folder, where no bytecode of earlier code is cached."""
    folder = Path(tempfile.mkdtemp(prefix="startup-", dir=user.env["HOME"]))
    (folder / "sitecustomize.py").write_text(code)
    give_to_user(folder)
    return dataclasses.replace(user, env={**user.env, "PYTHONPATH": str(folder)})


def run_cron(user, stack):
    """Run the page's line with cron's PATH, outside the spec's folder. Returns its exit code, and what cron would mail."""
    (block,) = re.findall(r"^```crontab\n(.*?)^```", PAGE.read_text(), re.DOTALL | re.MULTILINE)
    command = block.split(maxsplit=5)[5].replace("shop", stack).replace("/.local/bin/", "/bin/")
    home = Path(user.env["HOME"])
    cron = dataclasses.replace(user, folder=home, env={**user.env, "PATH": f"{home}/ssh/bin:/usr/bin:/bin"})
    done = cron.attempt("sh", "-c", command)
    return done.returncode, " ".join((done.stdout + done.stderr).split())


@dataclasses.dataclass
class Application:
    """It keeps the connection that it was given."""

    connection: dict
    ca_file: Path

    @classmethod
    def of(cls, user, stack, ca_file):
        connection = json.loads(user.run("redis-topologies", "connection", "--stack", stack, "--json"))
        ca_file.write_text(connection["ca"])
        return cls(connection, ca_file)

    def ask(self, command, days=0, address=None):
        """The reply on a new connection, or OpenSSL's complaint. Certificates are checked as in so many days."""
        url = urlsplit(self.connection["host"]["url"])
        host, port = address or (url.hostname, url.port)
        checks = ["-CAfile", self.ca_file, "-no-CApath", "-no-CAstore", "-verify_return_error"]
        checks += ["-attime", str(int(time.time() + days * DAY))]
        checks += ["-verify_ip", host] if host[0].isdigit() else ["-verify_hostname", host]
        client = ["timeout", "30", "openssl", "s_client", "-quiet", "-connect", f"{host}:{port}", *checks]
        with subprocess.Popen(client, stdin=PIPE, stdout=PIPE, stderr=PIPE, text=True) as process:
            process.stdin.write(f"AUTH app {self.connection['password']}\r\n{command}\r\n")
            process.stdin.close()
            _login, reply = process.stdout.readline(), process.stdout.readline()
            process.terminate()
            return reply.strip() or process.stderr.read()
