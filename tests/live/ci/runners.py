"""Runs pipelines with `act` and `gitlab-ci-local` on this machine's Docker engine. No job needs a registry.

Jobs get Debian 12 images that are built here, and install Python packages from a folder. The folder stand_ins has what takes
the place of other people's actions and of Docker-in-Docker.
"""

import fcntl
import hashlib
import json
import os
import platform
import shutil
import subprocess
import sys
import threading
import tomllib
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

import yaml

from tests.live.ci_jobs import EXAMPLES, WITHOUT_TIME_LIMITS
from tests.live.harness import ROOT, build_image, engine, fresh_name
from tests.live.tools import PYTHON_VERSION, add_python, conda_program, conda_python, pack_python
from topologies.docker.engine.docker_client import address_of
from topologies.docker.images import image_build
from topologies.docker.images.image_recipes import BASE_REPOSITORY, Recipe
from topologies.docker.images.provide import inspect_image, provide_image
from topologies.paths import cache_folder
from topologies.security.certificate_authority import issue, new_authority

ACT = "act=0.2.87"
GITLAB_CI_LOCAL = "gitlab-ci-local@4.75.1"
STAND_INS = Path(__file__).with_name("stand_ins")
BARE_IMAGE = f"{BASE_REPOSITORY}:bookworm"
"""Debian 12 without Python."""
JOB_PACKAGES = ("ca-certificates", "git", "rsync", "haproxy", "tzdata")
JOB_SECONDS = 900
"""Only ends a job that hangs."""
SHARED = "/shared"
"""Where jobs see the installation."""
JOB_VARIABLES = {"PIP_NO_INDEX": "1", "PIP_FIND_LINKS": f"{SHARED}/wheels", "PIP_COMPILE": "0"}


@dataclass(frozen=True)
class Outcome:
    code: int
    log: str


def job_image() -> str:
    """Debian 12 with Python, as a hosted runner or the image `python` has one."""
    image = f"redis-topologies/test-job:{PYTHON_VERSION}-{_digest(JOB_PACKAGES)}"
    provide_image(engine(), BARE_IMAGE)
    if not inspect_image(engine(), image):
        built = image_build.build(engine(), Recipe("test-job", "bookworm", JOB_PACKAGES), BARE_IMAGE)
        add_python(built, image)
    return image


def provide_packages(installation: Path) -> None:
    """Add what a job would download: this repository with its uncommitted changes, and the wheels that it needs."""
    build_image("redis-8.0")
    listed = subprocess.check_output(["git", "ls-files", "-z", "--cached", "--others", "--exclude-standard"], cwd=ROOT, text=True)
    for name in listed.split("\0"):
        if (ROOT / name).is_file():
            (installation / "toolkit" / name).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(ROOT / name, installation / "toolkit" / name)
    commit(installation / "toolkit", {})
    shutil.copytree(_wheels(), installation / "wheels")


def _wheels() -> Path:
    """A folder in the cache with the package's dependencies."""
    project = tomllib.loads((ROOT / "pyproject.toml").read_text())
    wanted = [*project["project"]["dependencies"], *project["build-system"]["requires"]]
    folder = cache_folder() / "test-tools" / f"wheels-{PYTHON_VERSION}-{_digest(wanted)}"
    with _once(folder) as is_missing:
        if is_missing:
            download = ["download", "--quiet", "--only-binary=:all:", f"--dest={folder}"]
            subprocess.run([sys.executable, "-m", "pip", *download, *wanted], check=True)
    return folder


@contextmanager
def _once(folder: Path) -> Iterator[bool]:
    """Lock a folder of the cache, and yield whether it still has to be filled."""
    folder.mkdir(parents=True, exist_ok=True)
    with (folder / "lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        yield not (folder / "installed").exists()
        (folder / "installed").touch()


def _digest(names: Sequence[str]) -> str:
    return hashlib.sha256(repr(names).encode()).hexdigest()[:8]


def provide_uv(installation: Path) -> dict[str, str]:
    """Add uv, and conda-forge's Python in place of the build that uv downloads. Returns the variables that lead uv there."""
    shutil.copy(conda_program("uv", "uv"), installation / "uv")
    pack_python(installation / "python.tar.gz")
    major, minor, patch = map(int, subprocess.check_output([conda_python(), "--version"], text=True).split()[1].split("."))
    build = {
        "name": "cpython",
        "arch": {"family": platform.machine(), "variant": None},
        "os": "linux",
        "libc": "gnu",
        "major": major,
        "minor": minor,
        "patch": patch,
        "url": f"file://{SHARED}/python.tar.gz",
    }
    (installation / "pythons.json").write_text(json.dumps({"python": build}))
    return {"UV_PYTHON_DOWNLOADS_JSON_URL": f"{SHARED}/pythons.json"}


def shop_spec() -> str:
    return (EXAMPLES / "shop.yaml").read_text() + WITHOUT_TIME_LIMITS


def commit(folder: Path, files: Mapping[str, str]) -> None:
    """Write files into a repository, and commit all that it has. `origin/main` stays at an empty first commit."""
    for name, text in files.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text(text)
    script = """
    git init -q -b main; git config user.email test@example.com; git config user.name test
    git remote add origin https://git.example/shop/shop.git
    git commit -q --allow-empty -m First; git update-ref refs/remotes/origin/main HEAD
    git symbolic-ref refs/remotes/origin/HEAD refs/remotes/origin/main
    git add .; git commit -q -m Change
    """
    subprocess.run(["bash", "-ec", script], cwd=folder, check=True)


def run_act(installation: Path, folder: Path, *, network: str, variables: Mapping[str, str] | None = None) -> Outcome:
    """Run the workflows of the repository in `folder` for a pull request. Artifacts go to ../artifacts."""
    event = folder.parent / "event.json"
    event.write_text(json.dumps({"number": 7, "pull_request": {"base": {"ref": "main"}}}))
    artifacts = folder.parent / "artifacts"
    artifacts.mkdir(exist_ok=True)
    command = [conda_program(ACT, "act"), "pull_request", f"--eventpath={event}", f"--platform=ubuntu-latest={job_image()}"]
    command += ["--pull=false", "--rm", "--no-cache-server", "--github-instance=git.example", f"--network={network}"]
    command += [f"--container-options={' '.join(job_volumes(installation, folder))}"]
    command += [f"--env={name}={value}" for name, value in {**JOB_VARIABLES, **(variables or {})}.items()]
    command += [f"--local-repository=OWNER/redis-topologies@main={installation}/toolkit"]
    for action in STAND_INS.glob("*/*/action.yml"):
        command += [f"--local-repository={action.parent.relative_to(STAND_INS)}={action.parent}"]
    return _run(command, folder, {"ACT_DISABLE_VERSION_CHECK": "1"})


def job_volumes(installation: Path, folder: Path) -> list[str]:
    return [f"--volume={installation}:{SHARED}:ro", f"--volume={folder.parent}/artifacts:/artifacts"]


def gitlab_files(job: str, **changes: object) -> dict[str, str]:
    """A pipeline that includes `job`, with local images. Its Docker service leads to this machine's engine."""
    service = {"name": job_image(), "alias": "docker", "entrypoint": ["bash", "/stand-ins/docker-service.sh"]}
    own = {"include": {"local": "redis.yml"}, "redis-topology": {"image": job_image(), "services": [service], **changes}}
    installable = job.replace("URL-OF-THIS-REPOSITORY", f"file://{SHARED}/toolkit")
    return {"redis.yml": installable, ".gitlab-ci.yml": yaml.safe_dump(own)}


def run_gitlab(installation: Path, folder: Path, variables: Mapping[str, str] | None = None) -> Outcome:
    """Run the pipeline in `folder`. The Docker service starts only after the job has said that it waits for it."""
    certificates = folder.parent / "certificates"
    certificates.mkdir()

    def start_docker_when_awaited(line: str) -> None:
        if "s for the Docker engine at tcp://docker:2376" in line and not any(certificates.iterdir()):
            authority = new_authority("runner")
            both = issue(authority, "docker", ["docker"])
            for name, text in (("ca.pem", authority.certificates), ("cert.pem", both), ("key.pem", both), ("ready", "")):
                (certificates / name).write_text(text)

    path = os.pathsep.join([str(conda_program("rsync", "rsync").parent), os.environ["PATH"]])
    prefix = cache_folder() / "test-tools" / GITLAB_CI_LOCAL
    install = ["npm", "install", f"--prefix={prefix}", "--ignore-scripts", "--no-audit"]
    with _once(prefix) as is_missing:
        if is_missing:
            subprocess.run([*install, GITLAB_CI_LOCAL], env={**os.environ, "PATH": path}, check=True)

    command = [prefix / "node_modules/.bin/gitlab-ci-local", f"--helper-image={job_image()}", "--no-color"]
    volumes = {
        installation: SHARED,
        STAND_INS: "/stand-ins",
        certificates: "/certs/client",
        address_of().removeprefix("unix://"): "/run/engine.sock",
    }
    command += [f"--volume={source}:{target}:ro" for source, target in volumes.items()]
    command += [f"--variable={name}={value}" for name, value in {**JOB_VARIABLES, **(variables or {})}.items()]
    return _run(command, folder, {"PATH": path}, start_docker_when_awaited)


def _run(
    command: Sequence[object], folder: Path, variables: Mapping[str, str], on_line: Callable[[str], None] = lambda _line: None
) -> Outcome:
    """Run a runner with a home folder of its own, so that no setting or token of the user reaches it."""
    home = folder.parent / fresh_name("home")
    home.mkdir()
    env = {"PATH": os.environ["PATH"], "HOME": str(home), "DOCKER_HOST": address_of(), **variables}
    streams = {"stdin": subprocess.DEVNULL, "stdout": subprocess.PIPE, "stderr": subprocess.STDOUT}
    lines = []
    with subprocess.Popen(list(map(str, command)), cwd=folder, env=env, text=True, **streams) as process:
        deadline = threading.Timer(JOB_SECONDS, process.terminate)
        deadline.start()
        try:
            for line in process.stdout:
                print(line, end="")
                lines.append(line)
                on_line(line)
        finally:
            deadline.cancel()
            if sys.exception():  # the runner removes its containers, and must be able to say so
                process.terminate()
                process.communicate()
    return Outcome(process.returncode, "".join(lines))
