"""A new user: not root, with an empty home, an empty folder and the installed package, who follows the tutorial."""

import dataclasses
import os
import re
import shlex
import shutil
import subprocess
import sys
import sysconfig
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from tests.live.docker_hosts import Machines
from tests.live.harness import ROOT, engine, fresh_name
from tests.live.programs import Program, remove_components
from tests.live.shown_output import examples_in, missing_lines
from tests.live.ssh_servers import SshServers
from topologies import PROGRAM
from topologies.drills.events import Fault
from topologies.drills.history import read_history
from topologies.drills.report.files import HISTORY

IS_ROOT = os.geteuid() == 0
NOBODY = {"umask": 0o077} | ({"user": "nobody", "group": "nogroup", "extra_groups": ["docker"]} if IS_ROOT else {})
"""Arguments of `subprocess.run` for a user who is not root: nobody, or the ordinary user who runs the tests."""
SYSTEM_PATH = "/usr/local/bin:/usr/bin:/bin:/usr/sbin:/sbin"
PYTHON = shutil.which(f"python{sysconfig.get_python_version()}", path=SYSTEM_PATH) or sys.executable
"""The system's is preferred, because root's own Python may lie in a folder that only root can read."""
WITHOUT_TIME_LIMITS = """
objectives: {unavailable: {crash: any}, lost: {crash: any}, others_unavailable: any, two_primaries: any, redundancy: any}
"""
"""Added to the tutorial's spec: other tests run at the same time."""


def give_to_user(folder: Path) -> None:
    if IS_ROOT:
        subprocess.run(["chown", "-Rh", "nobody", folder], check=True)


def new_user(installation: Path, *requirements: str) -> Program:
    """A shell of that user after `pip install`. Pulumi is in the user's cache, not on PATH; no backend or passphrase is set."""
    home = installation / fresh_name("home")
    for folder in ("work", "bin", ".pulumi", ".cache/redis-topologies/pulumi-0"):
        (home / folder).mkdir(parents=True)
    (home / ".pulumi" / "plugins").symlink_to(installation / "plugins")
    (home / ".cache" / "redis-topologies" / "pulumi-0" / "bin").symlink_to(installation / "bin")
    give_to_user(home)
    env = {
        name: value
        for name, value in os.environ.items()
        if not name.startswith(("PULUMI_", "XDG_", "PYTHON", "REDIS_TOPOLOGIES_"))
    }
    # Pulumi takes the home folder from the passwd database, where the user `nobody` has none.
    env |= {"HOME": str(home), "PULUMI_HOME": f"{home}/.pulumi", "PATH": f"{home}/bin:{SYSTEM_PATH}"}
    user = Program(home / "work", "", env, NOBODY)
    user.run(PYTHON, "-m", "venv", f"{home}/venv")
    user.run(f"{home}/venv/bin/pip", "install", "--quiet", "--no-compile", *requirements)
    (home / "bin" / "redis-topologies").symlink_to(home / "venv" / "bin" / "redis-topologies")  # as pipx does
    return user


def with_ssh(user: Program, machines: Machines) -> Program:
    """The same user with a login on each of the hosts, through the `ssh` in ~/ssh/bin."""
    servers = SshServers(machines, Path(user.env["HOME"], "ssh"))
    give_to_user(servers.folder)
    return dataclasses.replace(user, env={**user.env, **servers.environment(user.env["PATH"])})


@contextmanager
def up_on_hosts(user: Program, stack: str) -> Iterator[None]:
    """Join the hosts of STACK.yaml in the user's folder, and deploy it."""
    try:
        user.run(PROGRAM, "hosts", "join", "--stack", stack)
        user.run(PROGRAM, "up", f"{stack}.yaml")
        yield
    finally:
        remove_components(stack)  # the end of the hosts removes the rest


def wheel_of(installation: Path) -> str:
    (wheel,) = installation.glob("*.whl")
    return str(wheel)


def killed_last(report: Path) -> str:
    """The target in a drill's report. On a machine that stalls, the drill runs again, and then kills the first successor."""
    faults = (record for record in read_history(report / HISTORY) if isinstance(record, Fault))
    ((name,),) = {fault.targets for fault in faults if fault.stage == "inject"}
    return name


def follow_tutorial(user: Program) -> None:
    """Run the commands of docs/tutorial.md as they stand there, and check what it says about them."""
    stack = fresh_name("shop")
    examples = examples_in(ROOT / "docs" / "tutorial.md")
    printed = {}
    try:
        for line in (line for example in examples for line in example.commands):
            printed[line.partition(" ")[2]] = user.run(*shlex.split(line.replace("shop", stack)))
            if " init " in line:
                with (user.folder / f"{stack}.yaml").open("a") as spec:
                    spec.write(WITHOUT_TIME_LIMITS)
        assert engine().volumes.list(filters={"label": f"redis-topologies.stack={stack}"}) == []
    finally:
        remove_components(stack)

    for example in examples:
        output = "".join(printed[line.partition(" ")[2]] for line in example.commands).replace(stack, "shop")
        output = output.replace("measured: No objective was set", "met: Every objective was met")  # see WITHOUT_TIME_LIMITS
        assert missing_lines(example.shown, output) == [], output
    password, address = re.fullmatch(r"redis://:(\w+)@(\S+)\n", printed["connection --url"]).groups()
    progress = printed["up shop.yaml"]
    assert "started node-3-2" in progress and "gets slots" in progress and address in progress, progress
    assert not re.search(f"Gate|carrier|{password}", progress), progress
    assert "measured: " in printed["drill run crash-primary"]
    killed = killed_last(user.folder / "reports" / f"{stack}-crash-primary")
    assert re.search(rf"{killed} +replica of", printed["status"]), printed["status"]
    assert (printed["cli DEL greeting"], printed["cli GET greeting"]) == ("1\n", "hello\n")
    log = Path(user.env["HOME"], ".local/state/redis-topologies/log/redis-topologies.log").read_text()
    assert "pulumi up" in log and password not in log
