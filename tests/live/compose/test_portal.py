"""A project with Spring Session, Celery, RedBeat and a second Compose file follows the Compose page, and survives restarts."""

import json
import re
import shlex
import shutil
import subprocess
from pathlib import Path

import pytest

from tests.live.compose.own_project import own_project
from tests.live.harness import ROOT, build_image, engine
from tests.live.new_user import WITHOUT_TIME_LIMITS, new_user, wheel_of
from tests.live.shown_output import examples_in
from tests.live.tools import conda_program
from tests.waiting import wait_until

HANG_SECONDS = 120
APPLICATION = ("web", "worker", "scheduler")
REQUEST = """
import json, sys, urllib.request
request = urllib.request.Request("http://web:8080" + sys.argv[1], headers={"Cookie": sys.argv[2]})
with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request, timeout=30) as reply:
    print(json.dumps([reply.read().decode(), reply.headers.get("Set-Cookie", "").partition(";")[0]]))
"""


class Portal:
    def __init__(self, shell):
        self.shell = shell
        self.cookie = ""
        self.visits = 0

    def attempt(self, line):
        return self.shell.attempt(*shlex.split(line.replace("shop", self.shell.stack)))

    def type(self, *lines):
        printed = "".join(self.shell.run(*shlex.split(line.replace("shop", self.shell.stack))) for line in lines)
        print(*lines, printed, sep="\n")
        return printed

    def log(self, service):
        return self.shell.run("docker", "compose", "logs", service)

    def stack_problems(self):
        status = self.attempt("redis-topologies status --stack shop")
        return status.stdout + status.stderr if status.returncode else ""

    def request(self, path, cookie=""):
        """The page and the new cookie, as soon as the application answers."""
        answers = []

        def failure():
            done = self.shell.attempt("docker", "compose", "exec", "-T", "worker", "python3", "-c", REQUEST, path, cookie)
            answers.append(done.stdout)
            return f"no page: {done.stderr[-300:]} {self.log('web')[-2000:]}" if done.returncode else ""

        wait_until("the web service", failure, HANG_SECONDS, 1)
        return json.loads(answers[-1])

    def assert_works(self):
        """The visitor still has the same session, sessions expire with an event, and scheduled jobs run."""
        ticks = self.log("worker").count("tick-")
        page, new_cookie = self.request("/visit", self.cookie)
        assert int(page) > self.visits and not (self.cookie and new_cookie)
        self.visits = int(page)
        self.cookie = self.cookie or new_cookie

        session, _ = self.request("/short-session")
        wait_until("an expiry event", lambda: "" if f"expired {session}" in self.log("web") else "none yet", HANG_SECONDS, 1)

        def idle_scheduler():
            return "" if self.log("worker").count("tick-") > ticks + 3 else f"none: {self.log('scheduler')[-2000:]}"

        wait_until("scheduled jobs", idle_scheduler, HANG_SECONDS, 1)


@pytest.fixture
def portal(installation, tmp_path):
    for image in ("client", "forwarder", "redis-8.8"):
        build_image(image)
    template = shutil.copytree(Path(__file__).with_name("portal"), tmp_path / "portal")
    maven = shutil.which("mvn") or conda_program("maven", "mvn")
    subprocess.run([maven, "--quiet", "--batch-mode", "package"], cwd=template / "web", check=True)
    java = conda_program("openjdk=25", "java").parents[1]
    settings = f"COMPOSE_FILE=compose.yaml:compose.prod.yaml\nSECRET=only-in-production\nJAVA={java}\n"
    user = new_user(installation, wheel_of(installation))
    with own_project(user, {".env": settings}, template) as shell:
        pip = f"{shell.env['HOME']}/venv/bin/pip"
        shell.run(pip, "install", "--quiet", "--target", "libraries", "celery[redis]~=5.5", "celery-redbeat~=2.3")
        portal = Portal(shell)
        try:
            portal.type("docker compose up --detach")
            yield portal
        finally:
            print(portal.attempt("docker compose logs --tail 15").stdout)
            portal.attempt("docker compose kill")
            portal.attempt("docker compose rm --force")
            portal.attempt("redis-topologies down --stack shop --data delete")


@pytest.mark.full
@pytest.mark.separate(seconds=400)
def test_the_application_moves_unchanged_and_survives_restarts_and_a_crash(portal):
    folder, stack = portal.shell.folder, portal.shell.stack
    own_files = {file: file.read_bytes() for file in folder.glob("compose*.yaml")}
    commands = [line for example in examples_in(ROOT / "docs/guide/compose.md") for line in example.commands]
    init, up, migrate, switch, crash = commands[:5]
    portal.assert_works()

    portal.type(init)
    with (folder / f"{stack}.yaml").open("a") as spec:
        spec.write(WITHOUT_TIME_LIMITS)
    assert "applications must change nothing" in portal.type(up, migrate)
    # Compose reads only the files that COMPOSE_FILE names, so the switch first asks for one more.
    refusal = portal.attempt(switch).stderr
    print(refusal)
    (variable,) = re.findall(r"^\s*(COMPOSE_FILE=\S+)$", refusal, re.MULTILINE)
    with (folder / ".env").open("a") as settings:
        settings.write(f"{variable}\n")
    portal.type(switch)
    portal.assert_works()

    portal.type(f"docker compose restart {' '.join(APPLICATION)}", "docker compose up --detach")
    portal.assert_works()

    running = engine().containers.list(filters={"label": f"redis-topologies.stack={stack}"})
    names = [container.name for container in running if re.match(rf"redis-{stack}-(node|sentinel|endpoint)", container.name)]
    assert len(names) >= 7, [container.name for container in running]
    portal.shell.run("docker", "stop", *names)
    portal.shell.run("docker", "start", *names)
    portal.assert_works()

    wait_until("a healthy stack", portal.stack_problems, HANG_SECONDS, 1)
    portal.type(crash)
    portal.assert_works()
    assert "NOPERM" not in portal.log("web")
    assert own_files == {file: file.read_bytes() for file in own_files}
