"""examples/ci on a repository whose Pulumi program declares two stacks: what a pull request gets to read."""

import os
import shlex
import shutil
import subprocess
import sys
from collections.abc import Callable
from dataclasses import dataclass
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from threading import Thread
from typing import Any, ClassVar
from urllib.parse import parse_qs
from xml.etree import ElementTree

import pytest
import yaml

from tests.live.harness import ROOT, build_image, engine, fresh_name
from tests.live.programs import IMAGE, Program
from tests.live.tools import add_python

pytestmark = pytest.mark.live

PROJECT = "infrastructure"
SECONDS = 280
PULUMI = "name: {name}\nruntime: {{name: python, options: {{virtualenv: .venv}}}}\n"
PROGRAM = """
import pulumi
import pulumi_docker as docker
from topologies import Sentinel, Standalone

Standalone("cache", memory={"maxmemory": "64mb"})
queue = Sentinel("queue", sentinel={"count": pulumi.Config().require_int("sentinels")})
docker.Container(
    "web",
    name=f"{pulumi.get_project()}-{pulumi.get_stack()}-web",
    image="IMAGE",
    entrypoints=["sleep", "infinity"],
    networks_advanced=[{"name": queue.network}],
)
""".replace("IMAGE", IMAGE)
TOKEN = "a-token"
AUTHORITIES = Path("/etc/ssl/certs/ca-certificates.crt")
RUNNER = "redis-topologies/test-runner:1"
RUNNER_DOCKERFILE = f"""
FROM {IMAGE}
USER root
ENTRYPOINT []
RUN echo "deb http://deb.debian.org/debian trixie main" > /etc/apt/sources.list && apt-get -q update \\
    && apt-get -qy install --no-install-recommends ca-certificates curl docker-cli git
COPY {AUTHORITIES.name} {AUTHORITIES}
COPY gh /usr/local/bin/
ENV PIP_CERT={AUTHORITIES}
"""
PROGRAMS = {
    "gh": """#!/bin/sh
[ "$GH_TOKEN$1$2$3" = a-tokenprcomment3 ] || exit 1
while [ "$1" != --body-file ]; do shift; done
cp "$2" comment
""",
}


@dataclass
class Runner:
    """A machine with Docker, Pulumi, Python and git, as a container in the host's network."""

    installation: Path

    @property
    def wheel(self) -> Path:
        (found,) = self.installation.glob("*.whl")
        return found

    def run(self, repository: Program, variables: dict[str, str], script: str) -> subprocess.CompletedProcess[str]:
        """Run a script in a new clone of the repository, its folder `build`."""
        repository.run("git", "clone", "--quiet", ".", "build")
        clone = repository.folder / "build"
        env = {**variables, "PULUMI_HOME": str(self.installation)}
        env["PATH"] = f"{self.installation}/bin:/usr/local/bin:/usr/bin:/bin"
        container = f"{repository.stack}-runner"
        command = ["docker", "run", "--rm", "--init", "--name", container, "--network", "host", "--workdir", str(clone)]
        shared = (clone, self.installation, Path("/var/run/docker.sock"))
        command += [word for path in shared for word in ("--volume", f"{path}:{path}")]
        command += [word for name, value in env.items() for word in ("--env", f"{name}={value}")]
        command += [RUNNER, "bash", "-c", script]
        try:
            return subprocess.run(command, capture_output=True, text=True, check=False, timeout=SECONDS)
        finally:
            subprocess.run(["docker", "rm", "--force", container], capture_output=True, check=False)


@pytest.fixture
def runner(installation: Path, tmp_path: Path) -> Runner:
    folder = tmp_path / "runner"
    folder.mkdir()
    shutil.copy(AUTHORITIES, folder)  # where a proxy opens TLS, the machine has its authority
    (folder / "Dockerfile").write_text(RUNNER_DOCKERFILE)
    for name, text in PROGRAMS.items():
        (folder / name).write_text(text)
        (folder / name).chmod(0o755)
    subprocess.run(["docker", "build", "--quiet", "--network", "host", "--tag", RUNNER, str(folder)], check=True, timeout=SECONDS)
    add_python(RUNNER, RUNNER)
    return Runner(installation)


@pytest.fixture
def repository(tmp_path: Path) -> Program:
    """A repository with a branch main, in which the program is not committed yet. The stack is the name of its Pulumi project."""
    build_image("redis-8.0")
    folder = tmp_path / PROJECT
    folder.mkdir()
    name = fresh_name("ci")
    (folder / "Pulumi.yaml").write_text(PULUMI.format(name=name))
    (folder / "__main__.py").write_text(PROGRAM)
    (folder / ".venv").symlink_to(Path(sys.prefix))
    shutil.copy(ROOT / "examples" / "ci" / "check.sh", folder)
    (tmp_path / ".gitignore").write_text(".venv\nreports\n")
    env = {name: value for name, value in os.environ.items() if not name.startswith(("PULUMI_BACKEND", "PULUMI_CONFIG"))}
    env |= {f"GIT_{role}_{part}": "test@example.com" for role in ("AUTHOR", "COMMITTER") for part in ("NAME", "EMAIL")}
    program = Program(tmp_path, name, env)
    for command in ("init -q -b main", "add .gitignore", "commit -q -m First"):
        program.run("git", *command.split())
    return program


def commit(repository: Program, sentinels: int) -> None:
    """Commit the program with another configuration."""
    config = repository.folder / PROJECT / "Pulumi.ci.yaml"
    config.write_text(f"config:\n  {repository.stack}:sentinels: {sentinels}")
    repository.run("git", "add", ".")
    repository.run("git", "commit", "-q", "-m", "Change")


def check(repository: Program, *drills: str) -> tuple[subprocess.CompletedProcess[str], Path]:
    """Run the check of the current branch; returns how it ended, and the folder of its reports. Nothing may be left."""
    done = repository.attempt("bash", f"{PROJECT}/check.sh", PROJECT, "main", *drills)
    assert engine().containers.list(all=True, filters={"name": f"redis-{repository.stack}-"}) == [], done.stdout + done.stderr
    return done, repository.folder / "reports"


@pytest.mark.parametrize("exists", [False, pytest.param(True, marks=pytest.mark.full)], ids=["new stack", "existing stack"])
def test_a_change_that_breaks_a_quorum_is_refused_and_the_comment_says_why(repository: Program, exists: bool) -> None:
    if exists:
        commit(repository, 3)
    repository.run("git", "switch", "-q", "-c", "change")
    commit(repository, 2)
    refused, reports = check(repository, "queue/switchover")
    assert refused.returncode == 65 and "this change is refused" in refused.stdout, refused.stdout + refused.stderr
    comment = (reports / "comment.md").read_text()
    assert "sentinel.count is 2 but a failover needs a majority of all sentinels, so none may be down; use 3 or 5" in comment
    assert "Traceback" not in comment


class Forge(BaseHTTPRequestHandler):
    """Where GitLab takes notes on merge requests."""

    notes: ClassVar[list[str]] = []

    def do_POST(self) -> None:
        text = self.rfile.read(int(self.headers["Content-Length"])).decode()
        assert self.headers["PRIVATE-TOKEN"] == TOKEN and self.path == "/projects/7/merge_requests/3/notes"
        self.notes.append(parse_qs(text)["body"][0])
        self.send_response(201)
        self.end_headers()


def gitlab_job(template: dict[str, Any], forge: str) -> tuple[dict[str, str], str]:
    """Variables and script of the job, as a runner runs them: the last part also after a failure."""
    job = template["redis-topology"]
    given = {"CI_MERGE_REQUEST_TARGET_BRANCH_NAME": "main", "CI_API_V4_URL": forge, "GITLAB_TOKEN": TOKEN}
    given |= {"CI_PROJECT_ID": "7", "CI_MERGE_REQUEST_IID": "3"}
    lines = "\n".join(["set -eo pipefail", *job["before_script"], *job["script"]])
    after = "\n".join(job["after_script"])
    # This runner has the engine's socket, and Pulumi's plugins. tests/live/ci has Docker-in-Docker.
    own = {name: value for name, value in job["variables"].items() if not name.startswith(("DOCKER_", "PULUMI_", "REDIS_"))}
    return own | given, f"bash -c {shlex.quote(lines)}; code=$?; bash -c {shlex.quote(after)}; exit $code"


def github_job(template: dict[str, Any], _forge: str) -> tuple[dict[str, str], str]:
    """The steps of the job that are commands; each has a shell of its own, and the path that earlier ones have extended."""
    job = template["jobs"]["check"]
    given = {"GITHUB_BASE_REF": "main", "GITHUB_PATH": ".path", "GH_TOKEN": TOKEN}
    given |= {"GITHUB_STEP_SUMMARY": ".summary", "GITHUB_REPOSITORY": "shop/shop", "FROM": "shop/shop", "NUMBER": "3"}
    steps = [step["run"] for step in job["steps"] if "run" in step]
    path = 'export PATH="$(tac .path | tr "\\n" :)$PATH"'
    return job["env"] | given, "\n".join(["set -e; touch .path", *(f"{path}; bash -e -c {shlex.quote(step)}" for step in steps)])


@pytest.mark.full
@pytest.mark.parametrize("service", [gitlab_job, github_job])
def test_the_templates_accept_a_harmless_change(repository: Program, service: Callable[..., Any], runner: Runner) -> None:
    """Every command of a template as it stands there, on a machine that has only what its first lines ask for."""
    (repository.folder / PROJECT / "requirements.txt").write_text(f"redis-topologies @ file://{runner.wheel}\n")
    commit(repository, 3)
    repository.run("git", "switch", "-q", "-c", "change")
    commit(repository, 5)
    name = service.__name__.removesuffix("_job")
    template = yaml.safe_load((ROOT / "examples" / "ci" / f"{name}-pulumi.yml").read_text())
    with ThreadingHTTPServer(("127.0.0.1", 0), Forge) as forge:
        Thread(target=forge.serve_forever, daemon=True).start()
        variables, script = service(template, f"http://127.0.0.1:{forge.server_port}")
        variables["DRILLS"] = "queue/switchover"
        done = runner.run(repository, variables, script)
        forge.shutdown()
    print(done.stdout, done.stderr)
    assert done.returncode == 0
    assert engine().containers.list(all=True, filters={"name": f"redis-{repository.stack}-"}) == []
    assert engine().volumes.list(filters={"name": f"redis-{repository.stack}-"}) == []
    reports = repository.folder / "build" / "reports"
    comment = Forge.notes.pop() if name == "gitlab" else (repository.folder / "build" / "comment").read_text()
    assert comment == (reports / "comment.md").read_text()
    assert comment.split("```\n")[1].startswith("~ sentinel.count: 3 => 5")
    assert "watched by 5 sentinels" in comment and "of memory" in comment
    suite = ElementTree.parse(reports / "queue-switchover" / "junit.xml").getroot()  # noqa: S314 - our own file
    assert int(suite.get("tests", "0")) > 0
    assert (reports / "queue-switchover" / "report.html").stat().st_size > 0
