"""CI jobs that are containers, on a Docker engine of their own: with the engine's socket, or with Docker-in-Docker.

A job has its own network, a work folder that the engine's host lacks, and no `docker` command. Its image is an empty tree with
this machine's /usr and Python. Dependencies are on PYTHONPATH, so that `pip install` needs no network.
"""

import io
import os
import re
import shutil
import subprocess
import sys
import sysconfig
import tarfile
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any
from unittest.mock import patch

from tests.live.harness import ROOT, engine
from tests.live.new_user import wheel_of
from tests.live.other_engine import company_engine
from topologies.docker.images import image_cache
from topologies.docker.images.provide import provide_image
from topologies.security.certificate_authority import issue, new_authority

EXAMPLES = ROOT / "examples" / "ci"
JOB_IMAGE = "job:1"
JOB_LABEL = "test-job"
IMAGES = ("redis-topologies/node:redis-8.0", "redis-topologies/client:1", "redis-topologies/endpoint:1")
WORK = "/builds/shop"
NAMELESS_USER = "1001:1001"
STEP_SECONDS = 400
STEP_PROCESS = "/tmp/step.pid"  # noqa: S108 - in the job's container
DIND_VARIABLES = {"DOCKER_HOST": "tcp://docker:2376", "DOCKER_TLS_VERIFY": "1", "DOCKER_CERT_PATH": "/certs/client"}


@dataclass(frozen=True)
class Job:
    """A container in which steps run, as those of GitHub and Jenkins do."""

    container: Any
    docker: Sequence[str]

    def command(self, script: str) -> list[str]:
        return [*self.docker, "exec", "--interactive", self.container.id, "bash", "-eo", "pipefail", "-c", script]

    def attempt(self, script: str, text: str = "") -> subprocess.CompletedProcess[str]:
        done = subprocess.run(self.command(script), input=text, capture_output=True, text=True, timeout=STEP_SECONDS, check=False)
        print(f"$ {script[-300:]}\n{done.stdout[-5000:]}{done.stderr[-3000:]}exit code {done.returncode}")
        return done

    def run(self, script: str, text: str = "") -> str:
        done = self.attempt(script, text)
        assert done.returncode == 0, script
        return done.stdout

    def start(self, script: str) -> subprocess.Popen[bytes]:
        return subprocess.Popen(self.command(f"echo $$ > {STEP_PROCESS}\n{script}"), stdin=subprocess.DEVNULL)

    def cancel(self, step: subprocess.Popen[bytes]) -> None:
        """Signal the shell of a started step as GitHub does. The end of the job then kills what still runs."""
        for name, grace_seconds in (("INT", 7.5), ("TERM", 2.5)):
            if step.poll() is None:
                self.attempt(f"kill -{name} $(cat {STEP_PROCESS})")
            with suppress(subprocess.TimeoutExpired):
                step.wait(grace_seconds)

    def write(self, name: str, text: str) -> None:
        subprocess.run(self.command(f"mkdir -p $(dirname {name}); cat > {name}"), input=text, text=True, check=True)


@dataclass(frozen=True)
class Runner:
    """A Docker engine that jobs share. `cache` is a folder with the images that a job would otherwise build."""

    client: Any
    socket: Path
    installation: Path

    @property
    def cache(self) -> Path:
        return self.installation / "images"

    def installable(self, script: str) -> str:
        return script.replace("git+URL-OF-THIS-REPOSITORY", wheel_of(self.installation))

    @contextmanager
    def job(
        self, way: str, variables: Mapping[str, str] | None = None, user: str = NAMELESS_USER, network: str = "bridge"
    ) -> Iterator[Job]:
        """`way` is "socket" or "dind". The end of the block kills the job with all its processes."""
        shared = ("/usr", "/etc/alternatives", sys.base_prefix, sysconfig.get_path("purelib"), str(self.installation))
        volumes = [f"{path}:{path}:ro" for path in shared if Path(path).exists()]
        commands = {
            os.path.realpath(found) for path in ("/usr/bin", "/usr/local/bin") if (found := shutil.which("docker", path=path))
        }
        volumes += [f"/dev/null:{command}:ro" for command in commands if command.startswith("/usr/")]
        environment = {
            "PATH": f"{self.installation}/python/bin:{self.installation}/bin:/usr/bin",
            "PYTHONPATH": str(self.installation / "dependencies"),
            "PIP_NO_INDEX": "1",
            "PIP_DISABLE_PIP_VERSION_CHECK": "1",
            "PULUMI_SKIP_UPDATE_CHECK": "true",
            "PULUMI_HIDE_NOTIFICATIONS": "true",
            image_cache.VARIABLE: str(self.cache),
        }
        if way == "socket":
            volumes.append(f"{self.socket}:/var/run/docker.sock")
        else:
            volumes.append(f"{self.installation}/certs:/certs/client:ro")
            environment |= DIND_VARIABLES
        container = self.client.containers.run(
            JOB_IMAGE,
            ["/usr/bin/sleep", "infinity"],
            detach=True,
            user=user,
            network_mode=network,
            group_add=[self.socket.stat().st_gid],
            labels=[JOB_LABEL],
            volumes=volumes,
            environment={**environment, **(variables or {})},
            extra_hosts={"docker": "host-gateway"},
            working_dir=WORK,
        )
        try:
            job = Job(container, ["docker", "--host", f"unix://{self.socket}"])
            assert job.attempt("docker --version").returncode != 0
            job.write("shop.yaml", (EXAMPLES / "shop.yaml").read_text() + WITHOUT_TIME_LIMITS)
            yield job
        finally:
            container.remove(force=True)

    def left(self) -> list[str]:
        """Everything on the engine, except for jobs."""
        containers = self.client.api.containers(all=True)
        names = [container["Names"][0] for container in containers if JOB_LABEL not in container["Labels"]]
        names += [network["Name"] for network in self.client.api.networks(filters={"type": "custom"})]
        return names + [volume["Name"] for volume in self.client.api.volumes().get("Volumes") or ()]

    def running(self, pattern: str = "") -> list[str]:
        containers = self.client.api.containers()
        names = [container["Names"][0] for container in containers if JOB_LABEL not in container["Labels"]]
        return [name for name in names if re.search(pattern, name)]


WITHOUT_TIME_LIMITS = """
engine: {image: "redis-topologies/node:redis-8.0"}
objectives:
  unavailable: {crash: any, restart: any}
  lost: {crash: any}
  others_unavailable: any
  two_primaries: any
  redundancy: any
"""
"""Added to the example's spec: the engine reaches no registry, and other tests run at the same time."""


@contextmanager
def ci_runner(installation: Path, tls: bool = True) -> Iterator[Runner]:
    """An engine without our images. It listens on its socket and on TCP, in a network that has no route to the outside."""
    _prepare(installation)
    certs = installation / "certs"
    encrypted = ["--tlsverify", f"--tlscacert={certs}/ca.pem", f"--tlscert={certs}/cert.pem", f"--tlskey={certs}/key.pem"]
    options = ["--host=tcp://0.0.0.0:2376", *encrypted] if tls else ["--host=tcp://0.0.0.0:2375", "--tls=false"]
    with company_engine(["--icc=false", *options], enter=False) as client:
        client.api.import_image_from_data(_empty_tree(), *JOB_IMAGE.split(":"))
        yield Runner(client, Path(os.environ["DOCKER_HOST"].removeprefix("unix://")), installation)


def _prepare(installation: Path) -> None:
    if (installation / "python").exists():
        return
    (installation / "dependencies").mkdir()
    for package in Path(sysconfig.get_path("purelib")).iterdir():
        if not re.match(r"pip\b|redis.topologies|.*\.pth$", package.name):
            (installation / "dependencies" / package.name).symlink_to(package)
    subprocess.run([sys.executable, "-m", "venv", installation / "python"], check=True)
    subprocess.run([installation / "python/bin/pip", "install", "--quiet", "--no-deps", wheel_of(installation)], check=True)

    authority = new_authority("runner")
    both = issue(authority, "docker", ["docker"])
    (installation / "certs").mkdir()
    for name, text in (("ca.pem", authority.certificates), ("cert.pem", both), ("key.pem", both)):
        (installation / "certs" / name).write_text(text)

    with patch.dict(os.environ, {image_cache.VARIABLE: str(installation / "images")}):
        for image in IMAGES:
            provide_image(engine(), image)
            image_cache.store(engine(), image, print)
    subprocess.run(["chmod", "-R", "a+rX", installation], check=True)


def _empty_tree() -> bytes:
    content = io.BytesIO()
    with tarfile.open(fileobj=content, mode="w") as archive:
        for name in ("tmp", WORK.lstrip("/")):
            folder = tarfile.TarInfo(name)
            folder.type, folder.mode = tarfile.DIRTYPE, 0o777
            archive.addfile(folder)
        for name in ("bin", "sbin", "lib", "lib64"):
            link = tarfile.TarInfo(name)
            link.type, link.linkname = tarfile.SYMTYPE, f"usr/{name}"
            archive.addfile(link)
    return content.getvalue()
