"""Commands find a project under the name and with the profiles that it runs with, and `compose` never leaves its data behind."""

import os
import shlex
import sys

import pytest

from tests.live.following import advised_line
from tests.live.harness import build_image, engine, fresh_name, module_stack
from tests.live.programs import Program
from tests.live.sandboxes import running_stack
from tests.live.tools import conda_program
from tests.waiting import wait_until
from topologies.errors import ExitCode
from topologies.remedies import Remedy

SPEC = {"topology": "standalone", "passwordless_login": True}
IMAGE = "redis-topologies/node:redis-8.8"
SERVICE = f"""
services:
  redis:
    image: {IMAGE}
    entrypoint: [redis-server, --dir, /tmp, --protected-mode, "no"]
    stop_grace_period: 1s
"""
WEB = f"image: {IMAGE}, entrypoint: [sleep, '600'], stop_grace_period: 1s, depends_on: [redis]"
PROFILES = f"""
  debug: {{{WEB}, profiles: [debug], container_name: "${{COMPOSE_PROJECT_NAME}}-web"}}
  web: {{{WEB}, profiles: [production], container_name: "${{COMPOSE_PROJECT_NAME}}-web"}}
  tests: {{{WEB}, profiles: [tests], env_file: absent.env}}
"""

stack = module_stack(running_stack, "which", SPEC)


class Shell(Program):
    def __init__(self, folder, env):
        programs = conda_program("docker-compose", "docker-compose").parent
        super().__init__(folder, "", {**env, "PATH": f"{programs}{os.pathsep}{env['PATH']}"})
        self.projects = []

    def toolkit(self, *words, code=ExitCode.OK):
        done = self.attempt(sys.executable, "-m", "topologies.commands", *words)
        assert done.returncode == code, done.stdout + done.stderr
        return done.stdout + done.stderr

    def follow(self, remedy, printed):
        return self.toolkit(*shlex.split(advised_line(remedy, printed))[1:])

    def start(self, *options):
        """Start the project under a new name, and return that."""
        name = fresh_name("named")
        self.projects.append(name)
        self.run("docker-compose", "-p", name, *options, "up", "--detach")
        wait_until("the service", lambda: self.attempt("docker", "exec", f"{name}-redis-1", "redis-cli", "PING").stderr, 60, 0.2)
        return name


@pytest.fixture
def shell(stack, tmp_path):
    for image in ("redis-8.8", "forwarder"):
        build_image(image)
    made = Shell(tmp_path / fresh_name("folder"), stack.env)
    made.folder.mkdir()
    (made.folder / "compose.yaml").write_text(SERVICE)
    yield made
    for name in (*made.projects, made.folder.name):
        made.attempt("docker-compose", "-p", name, "down", "--volumes", "--timeout", "1")


def test_a_service_without_a_container_may_have_data(stack, shell):
    compose = ("compose", "--stack", stack.name)
    refusal = shell.toolkit(*compose, code=ExitCode.MISSED)
    assert not list(shell.folder.glob("compose.*.yaml"))
    shell.follow(Remedy.COMPOSE, refusal)
    assert "wrote" in shell.toolkit(*compose), "the override leads to the stack already"


def test_a_service_that_would_copy_the_former_volume_is_refused(stack, shell):
    copier = f"  backup: {{{WEB}, volumes: ['data:/copied:ro']}}\n"
    (shell.folder / "compose.yaml").write_text(f"{SERVICE}    volumes: ['data:/data']\n{copier}volumes: {{data: {{}}}}\n")
    refusal = shell.toolkit("compose", "--stack", stack.name, "--switch", code=ExitCode.USAGE)
    assert "the service backup mounts data" in refusal
    assert not list(shell.folder.glob("compose.*.yaml"))


def test_two_projects_from_the_same_files_would_share_the_override(stack, shell):
    first, second = shell.start(), shell.start()
    undecided = shell.toolkit("compose", "--stack", stack.name, code=ExitCode.USAGE)
    assert first in undecided and second in undecided
    shell.env["COMPOSE_PROJECT_NAME"] = first
    assert f"{first}-redis-1" in shell.toolkit("init", "shop", "--from", "compose.yaml")
    assert f"redis of {second}" in shell.toolkit("compose", "--stack", stack.name, code=ExitCode.MISSED)
    assert not list(shell.folder.glob("compose.*.yaml"))


@pytest.mark.parametrize("way", ["-f", "several --from", "COMPOSE_FILE", "--env-file", "a link"])
def test_the_name_is_found_beside_other_options(shell, way):
    deploy = shell.folder / "deploy"
    deploy.mkdir()
    for folder in (shell.folder, deploy):
        (folder / "compose.yaml").write_text(SERVICE)
        (folder / "more.yaml").write_text("services: {redis: {command: [--requirepass, '${SECRET:-secret}']}}")
    (shell.folder / "prod.env").write_text("SECRET=of-production\n")
    options = ["-f", "compose.yaml", "-f", "more.yaml"]
    sources = ["--from", "compose.yaml"]
    if way == "several --from":
        sources += ["--from", "more.yaml"]
    elif way == "COMPOSE_FILE":
        (shell.folder / ".env").write_text("COMPOSE_FILE=deploy/compose.yaml:deploy/more.yaml\n")
        options, sources = [], ["--from", "deploy/compose.yaml"]
    elif way == "--env-file":
        options += ["--env-file", "prod.env"]
    elif way == "a link":
        link = shell.folder.with_name("current")
        link.symlink_to(shell.folder)
        options = ["-f", f"{link}/compose.yaml", "-f", f"{link}/more.yaml"]
    name = shell.start(*options)
    assert f"{name}-redis-1" in shell.toolkit("init", "shop", *sources)
    assert (shell.folder / "shop.password").read_text() == ("of-production\n" if way == "--env-file" else "secret\n")


@pytest.mark.parametrize("entrypoint", ["[redis-server, --requirepass, '${REDIS_PASSWORD}']", "[sh, /project/start.sh]"])
def test_a_password_that_is_carried_is_not_listed_as_left_out(shell, entrypoint):
    service = f"{{image: {IMAGE}, entrypoint: {entrypoint}, working_dir: /tmp, env_file: .env, volumes: ['.:/project:ro']}}"
    (shell.folder / "compose.yaml").write_text(f"services: {{redis: {service}}}")
    (shell.folder / "start.sh").write_text('exec redis-server --requirepass "$REDIS_PASSWORD"\n')
    (shell.folder / ".env").write_text("REDIS_PASSWORD=secret\nREDIS_UNUSED=1gb\n")
    shell.start()
    printed = shell.toolkit("init", "shop", "--from", "compose.yaml", "--service", "redis")
    assert (shell.folder / "shop.password").read_text() == "secret\n"
    assert "not carried: REDIS_UNUSED:" in printed and "REDIS_PASSWORD" not in printed


def test_a_service_in_an_inactive_profile_is_read_beside_profiles_that_cannot_run(shell):
    settings = "    command: [--maxmemory, 300mb]\n    profiles: [data]"
    (shell.folder / "compose.yaml").write_text(SERVICE + settings + PROFILES)
    shell.toolkit("init", "shop", "--from", "compose.yaml")
    assert "300mb" in (shell.folder / "shop.yaml").read_text()


def test_a_project_with_a_name_and_profiles_moves_with_its_data(shell, tmp_path):
    (shell.folder / "compose.yaml").write_text(SERVICE + PROFILES)
    name = shell.start("--profile", "production")
    in_service = ("docker", "exec", f"{name}-redis-1", "redis-cli")
    shell.run(*in_service, "SET", "order", "kept")
    with running_stack("named", SPEC, tmp_path) as target:
        shell.env |= {key: value for key, value in target.env.items() if key != "PATH"}
        try:
            refusal = shell.toolkit("compose", "--stack", target.name, code=ExitCode.MISSED)
            switched = shell.follow(Remedy.COMPOSE, shell.follow(Remedy.MIGRATE, refusal))
            assert "stopping web\n" in switched
            assert engine().containers.get(f"{name}-web").status == "running"
            assert shell.run(*in_service, "GET", "order") == "kept\n"
            assert shell.toolkit("cli", "--stack", target.name, "GET", "order") == "kept\n"
            assert f"docker compose -p {name} up --detach" in shell.toolkit("compose", "--stack", target.name)
            assert not shell.run("docker-compose", "ps", "--all", "--quiet"), "a project with the folder's name has started"
            shell.toolkit("migrate", "confirm", "--stack", target.name)
        finally:
            shell.run("docker-compose", "-p", name, "down", "--timeout", "1")
