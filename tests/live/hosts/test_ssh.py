"""The installed package reaches a Docker engine through a real OpenSSH server. test_production.py has a whole stack."""

import ast
import dataclasses
import os
import signal
import subprocess
from contextlib import contextmanager

import pytest

from tests.live.docker_hosts import ADDRESSES, three_hosts
from tests.live.harness import fresh_name
from tests.live.new_user import give_to_user, new_user, wheel_of
from tests.live.ssh_servers import SSH_HOSTS, SshServers
from tests.live.two_sites import load_images
from tests.waiting import wait_until

ENGINE, MACHINE = SSH_HOSTS["a"]["docker"], f"deploy@{ADDRESSES['a']}"
HANG_SECONDS = 60
PROGRAM = f"""
import hashlib, os, subprocess, sys, time
from concurrent.futures import ThreadPoolExecutor
from topologies.errors import Unreachable
from topologies.docker.engine.docker_cli import docker_command
from topologies.docker.engine.docker_client import docker_client
from topologies.util.ssh.shared_multiplexers import with_shared_multiplexers
from topologies.verify.container_shell import ContainerShell

ENGINE = "{ENGINE}"

def in_parallel(count, work):
    with ThreadPoolExecutor(count) as pool:
        return list(pool.map(work, range(count)))

def shell(script):
    return docker_client(ENGINE).containers.get("box").exec_run(["sh", "-c", script]).output.decode()

def docker(*words, **options):
    return subprocess.run([*docker_command(ENGINE), *words], capture_output=True, check=True, **options).stdout

def child(*command):
    done = subprocess.run(command, env=with_shared_multiplexers(os.environ), capture_output=True, text=True)
    return (done.stdout + done.stderr).strip()

for line in sys.stdin:
    try:
        print(repr(eval(line)), flush=True)
    except Unreachable as error:
        print(repr(str(error)), flush=True)
"""
PING = "docker_client(ENGINE).ping()"


@pytest.fixture(scope="module")
def servers(installation):
    with three_hosts(2) as machines:
        load_images(machines, "a", {"engine": {"version": "8.0"}})
        box = ("--name=box", "--init", "--restart=always", "--entrypoint=sleep", "redis-topologies/node:redis-8.0", "infinity")
        machines.docker("a", "run", "--detach", *box)
        yield SshServers(machines, installation / fresh_name("ssh"))


@pytest.fixture(scope="module")
def user(installation, servers):
    user = new_user(installation, wheel_of(installation))
    (servers.folder / "masters").mkdir()
    give_to_user(servers.folder)
    return dataclasses.replace(user, env={**user.env, **servers.environment(user.env["PATH"])})


@pytest.fixture(autouse=True)
def leaves_nothing(servers):
    servers.configure()
    servers.restart()
    yield
    wait_until("the end of all processes and connections", servers.leftovers, HANG_SECONDS)


class Command:
    """A process of the user that evaluates one expression after the other."""

    def __init__(self, process):
        self.process = process

    def begin(self, expression):
        print(expression, file=self.process.stdin, flush=True)

    def result(self):
        return ast.literal_eval(self.process.stdout.readline())

    def __call__(self, expression):
        self.begin(expression)
        return self.result()


@contextmanager
def command_of(user):
    python, pipe = f"{user.env['HOME']}/venv/bin/python", subprocess.PIPE
    options = {"cwd": user.folder, "env": user.env, "stdin": pipe, "stdout": pipe, "text": True, **user.process}
    with subprocess.Popen([python, "-c", PROGRAM], **options) as process:
        yield Command(process)


@pytest.fixture
def command(user):
    with command_of(user) as running:
        yield running


def wait_for_process(servers, name):
    wait_until(name, lambda: "" if name in servers.machines.docker("a", "top", "box") else "not yet", HANG_SECONDS)


@pytest.mark.parametrize(
    ("lines", "key_options"),
    [
        ((), ""),
        (("DisableForwarding yes", "MaxSessions 2", "MaxStartups 1"), ""),
        ((), 'restrict,command="docker system dial-stdio"'),
    ],
    ids=["defaults", "hardened", "forced command"],
)
def test_many_clients_and_children_share_one_login(servers, command, lines, key_options):
    servers.restart(*lines, key_options=key_options)
    assert command("in_parallel(40, lambda number: shell(f'echo {number}'))") == [f"{number}\n" for number in range(40)]
    assert command("set(in_parallel(15, lambda _: docker('ps', '--format={{.Names}}')))") == {b"box\n"}
    # The Docker CLI calls `ssh` through the library that Pulumi's provider uses.
    assert command("set(in_parallel(15, lambda _: child('docker', '-H', ENGINE, 'exec', 'box', 'echo', 'hi')))") == {"hi"}
    assert servers.new_logins() == {"a": 1, "b": 0}


def test_large_streams_pass_unchanged_in_both_directions(command):
    assert command("(data := os.urandom(30_000_000)) == docker('exec', '-i', 'box', 'cat', input=data)")
    assert b"Loaded image" in command("docker('load', input=docker('save', 'redis-topologies/node:redis-8.0'))")


def test_verify_keeps_its_shells_within_one_login(servers, command):
    shells = "[ContainerShell('box', ENGINE) for _ in range(14)]"
    assert command(f"[one.run('echo hi').stdout for one in {shells} * 2]") == ["hi\n"] * 28
    assert servers.new_logins()["a"] == 1


def test_streams_that_wait_for_each_other_get_a_second_login(servers, command):
    script = "touch /tmp/met.{number}; until [ $(ls /tmp/met.* | wc -l) = 12 ]; do sleep 0.2; done; echo met"
    assert command(f"in_parallel(12, lambda number: shell(f'{script}'))") == ["met\n"] * 12
    assert servers.new_logins()["a"] == 2


def test_a_dropped_connection_is_made_again(servers, command):
    assert command("(client := docker_client(ENGINE)).ping()")
    servers.drop_connections("a")
    wait_until("ssh to notice", lambda: "\n".join(servers.connections()), HANG_SECONDS)
    assert command("client.volumes.create('after').name") == "after"
    assert servers.new_logins()["a"] == 2


def test_a_request_that_only_reads_is_repeated_after_a_drop_and_another_is_not(servers, command):
    assert command("(client := docker_client(ENGINE)).ping()")
    engine = int((servers.machines.folder / "h1" / "pid").read_text())
    for request, expected in (("client.ping()", True), ("client.volumes.create('once').name", "lost during a request")):
        command("client.ping()")
        os.kill(engine, signal.SIGSTOP)
        try:
            command.begin(request)
            wait_until("the request", lambda: "" if unread_by(engine) else "not there yet", HANG_SECONDS, 0.01)
            servers.drop_connections("a")
        finally:
            os.kill(engine, signal.SIGCONT)
        assert str(expected) in str(command.result())


def unread_by(pid):
    sockets = subprocess.check_output(["nsenter", "--net", f"--target={pid}", "ss", "-Hx"], text=True).splitlines()
    return any("run/docker.sock" in line and line.split()[2] != "0" for line in sockets)


def test_a_host_that_loses_power_is_reported_and_used_again_when_it_is_back(servers, command):
    assert command("(client := docker_client(ENGINE)).ping()")
    servers.machines.tell("lose", "1")
    try:
        assert "stopped answering: ssh: connect to host" in command("time.sleep(2) or client.ping()")
    finally:
        servers.machines.tell("restart", "1")
    wait_until("the host", lambda: "" if (answer := command("client.ping()")) is True else answer, HANG_SECONDS)
    assert servers.new_logins()["a"] == 2


def test_the_users_master_is_used_and_stays(servers, user):
    servers.configure(f"ControlPath {servers.folder}/masters/%h", "ControlMaster auto")
    user.run("ssh", "-fN", "-E", "/dev/null", "-o", "ControlPersist=yes", MACHINE)
    servers.configure(
        "IdentitiesOnly yes", "PubkeyAuthentication no", f"ControlPath {servers.folder}/masters/%h"
    )  # a second factor
    assert servers.new_logins()["a"] == 1
    with command_of(user) as command:
        assert command("set(in_parallel(30, lambda _: shell('echo hi')))") == {"hi\n"}
    wait_until(
        "the multiplexer's end",
        lambda: "".join(one for one in servers.processes().values() if "multiplexer" in one),
        HANG_SECONDS,
    )
    user.run("ssh", "-O", "exit", MACHINE)
    assert servers.new_logins()["a"] == 0


def test_a_command_goes_on_when_the_user_has_logged_in_again(servers, user, command):
    for _ in range(2):
        servers.configure(f"ControlPath {servers.folder}/masters/%h", "ControlMaster auto")
        user.run("ssh", "-fN", "-E", "/dev/null", "-o", "ControlPersist=yes", MACHINE)
        servers.configure("PubkeyAuthentication no", f"ControlPath {servers.folder}/masters/%h")
        assert command(PING) is True
        user.run("ssh", "-O", "exit", MACHINE)


def test_the_users_control_persist_lets_commands_share_a_login(servers, user):
    servers.configure(f"ControlPath {servers.folder}/masters/%h", "ControlMaster auto", "ControlPersist 10m")
    for _ in range(3):
        with command_of(user) as command:
            assert command(PING) is True
    user.run("ssh", "-O", "exit", MACHINE)
    assert servers.new_logins()["a"] == 1


def test_settings_for_the_users_shells_do_no_harm(servers, command):
    servers.configure(
        f"ControlPath {servers.folder}/masters/%h", "ControlMaster auto", "RequestTTY force", "RemoteCommand tmux attach",
        "LocalForward 127.0.0.1:1 127.0.0.1:22", "ExitOnForwardFailure yes",
    )  # fmt: skip
    assert command("shell('echo hi')") == "hi\n"


def test_a_jump_host_is_passed_once(servers, command):
    servers.configure(f"Host {ADDRESSES['a']}", f"ProxyJump deploy@{ADDRESSES['b']}")
    assert command("set(in_parallel(20, lambda _: shell('echo hi')))") == {"hi\n"}
    assert servers.new_logins() == {"a": 1, "b": 1}


def test_a_child_can_still_use_ssh_for_other_things(command):
    assert command(f"child('ssh', '--', '{MACHINE}', 'whoami')") == "deploy"


@pytest.mark.parametrize("victims", ["command", "multiplexer", "both"])
def test_nothing_is_left_after_kill_9_in_the_middle_of_a_stream(servers, command, victims):
    seconds = 1000 + len(victims)
    command.begin(f"shell('sleep {seconds}')")
    wait_for_process(servers, f"sleep {seconds}")
    (multiplexer,) = (pid for pid, line in servers.processes().items() if "topologies.util.ssh.multiplexer" in line)
    for pid in {"command": [command.process.pid], "multiplexer": [multiplexer], "both": [command.process.pid, multiplexer]}[
        victims
    ]:
        os.kill(pid, signal.SIGKILL)
    if victims == "multiplexer":
        command.result()
        assert command(PING) is True


def test_a_refused_login_is_explained_and_not_tried_by_every_client(servers, command):
    servers.configure("PubkeyAuthentication no")
    before = servers.log("a").count("[preauth]")
    (message,) = command(
        "{str(one.exception()) for one in [ThreadPoolExecutor().submit(docker_client, ENGINE) for _ in range(20)]}"
    )
    assert "Permission denied (publickey" in message and f"`docker -H {ENGINE} info`" in message
    wait_until("the server's log", lambda: "" if servers.log("a").count("[preauth]") > before else "nothing", HANG_SECONDS)
    assert servers.log("a").count("[preauth]") == before + 1


@pytest.mark.parametrize(
    ("line", "reason"),
    [
        ("SetEnv PATH=/nowhere", "docker: command not found"),
        ("SetEnv DOCKER_HOST=unix:///nowhere", "/nowhere"),
        ("ForceCommand echo Welcome; docker system dial-stdio", "the shell there prints 'Welcome'"),
        ("MaxSessions 0", "refuses a session"),
    ],
)
def test_what_is_wrong_on_the_machine_is_told(servers, command, line, reason):
    servers.restart(line)
    assert reason in command(PING)
    assert reason in command("child('docker', '-H', ENGINE, 'ps')")


def test_an_address_may_name_the_engines_socket(servers, command):
    servers.restart("SetEnv DOCKER_HOST=unix:///nowhere")
    assert command("docker_client(ENGINE + '/run/docker.sock').ping()") is True
    assert servers.new_logins()["a"] == 1


def test_the_refusal_of_a_jump_host_is_shown(servers, command):
    servers.configure(f"Host {ADDRESSES['a']}", f"ProxyJump stranger@{ADDRESSES['b']}")
    assert f"stranger@{ADDRESSES['b']}: Permission denied" in command(PING)


def test_a_slow_login_gets_the_time_that_the_user_allows(servers, command):
    slow = f"ProxyCommand sh -c 'sleep 7; exec ssh -W %h:%p deploy@{ADDRESSES['b']}'"
    servers.configure(f"Host {ADDRESSES['a']}", slow, "ConnectTimeout 30")
    assert command(PING) is True
