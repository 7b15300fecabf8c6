"""OpenSSH servers on the Docker hosts of a test, and a user's `ssh` that reaches them without a file in anybody's home."""

import os
import shutil
import subprocess
from contextlib import suppress
from pathlib import Path

from tests.live.docker_hosts import ADDRESSES, HOSTS, Machines, number_of

SSH_HOSTS = {name: {**host, "docker": f"ssh://deploy@{host['address']}"} for name, host in HOSTS.items()}
MARK = "SSH_CLIENT_OF_TEST"
"""An environment variable by which the processes of a command are found."""


class SshServers:
    """The servers have sshd's defaults. The user's key and configuration are in `folder`."""

    def __init__(self, machines: Machines, folder: Path) -> None:
        self.machines, self.folder = machines, folder
        self._seen = dict.fromkeys(machines.hosts, 0)
        (folder / "bin").mkdir(parents=True)
        shared = machines.folder / "ssh"
        shared.mkdir(exist_ok=True)
        for key in (folder / "key", shared / "host_key"):
            key.unlink(missing_ok=True)
            subprocess.run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", key], check=True)
        (folder / "known_hosts").write_text(f"* {(shared / 'host_key.pub').read_text()}")
        (folder / "bin" / "ssh").write_text(f'#!/bin/sh\nexec {shutil.which("ssh")} -F {folder}/config "$@"\n')
        (folder / "bin" / "ssh").chmod(0o755)
        self.configure()
        self.restart()

    def environment(self, path: str = os.environ["PATH"]) -> dict[str, str]:
        return {"PATH": f"{self.folder}/bin:{path}", MARK: str(self.folder)}

    def configure(self, *lines: str) -> None:
        """Write the user's ~/.ssh/config."""
        own = ("Host *", f"IdentityFile {self.folder}/key", f"UserKnownHostsFile {self.folder}/known_hosts", "IdentityAgent none")
        (self.folder / "config").write_text("\n".join((*lines, *own, "")))

    def restart(self, *lines: str, key_options: str = "") -> None:
        """Start the servers anew, with these lines of sshd_config, and these options in authorized_keys."""
        shared = self.machines.folder / "ssh"
        (shared / "sshd_config").write_text("\n".join((*lines, "")))
        (shared / "authorized_keys").write_text(f"{key_options} {(self.folder / 'key.pub').read_text()}".lstrip())
        self.machines.tell("serve_ssh")
        self.new_logins()

    def drop_connections(self, host: str) -> None:
        self.machines.tell("drop_ssh", str(number_of(host)))

    def new_logins(self) -> dict[str, int]:
        """How many logins each server has accepted since the last call."""
        before = self._seen
        self._seen = {host: self.log(host).count("Accepted publickey") for host in before}
        return {host: self._seen[host] - before[host] for host in before}

    def log(self, host: str) -> str:
        return (self.machines.folder / f"h{number_of(host)}" / "run" / "sshd.log").read_text()

    def processes(self) -> dict[int, str]:
        """The command lines of all that runs with `environment`, by process id. A master hides its environment."""
        found = {}
        for process in Path("/proc").glob("[0-9]*"):
            with suppress(OSError):
                command = (process / "cmdline").read_text().replace("\0", " ")
                if f"{MARK}={self.folder}\0" in (process / "environ").read_text(errors="replace"):
                    found[int(process.name)] = command
        return found

    def connections(self) -> list[str]:
        """This machine's open connections to the servers."""
        targets = [word for host in self._seen for word in ("or", "dst", f"{ADDRESSES[host]}:22")][1:]
        return subprocess.check_output(["ss", "-Htnp", "state", "established", "(", *targets, ")"], text=True).splitlines()

    def leftovers(self) -> str:
        return "\n".join((*self.processes().values(), *self.connections()))
