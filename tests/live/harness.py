"""Throw-away stacks: each with its own Pulumi backend, passphrase and name, and always removed with everything it made."""

import contextlib
import json
import os
import secrets
import shutil
import signal
import subprocess
import sys
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any
from xml.etree import ElementTree

import docker
import pytest
import yaml
from docker.errors import APIError, NotFound
from docker.models.containers import Container

from tests.conftest import TLS_MODE
from tests.waiting import wait_until
from toolchain.images import images_of
from topologies.backup.docker_objects import LABEL as BACKUP
from topologies.backup.docker_objects import archive_volume, home_volume, repository_volume
from topologies.docker.containers import owned_objects
from topologies.docker.engine.docker_client import docker_client
from topologies.docker.images.provide import provide_image
from topologies.docker.network.remove_network import NetworkInUse, remove_network
from topologies.errors import ExitCode, InvalidInput, ToolkitError
from topologies.health.diagnosing.diagnosis import diagnose_servers
from topologies.health.diagnosing.problem_types import StackState
from topologies.health.observing.observation import observe_stack
from topologies.plan.addresses import preferred_index
from topologies.plan.nodes import image_of
from topologies.servers.node_connections import Fleet
from topologies.spec.engine_candidates import as_new_stack
from topologies.spec.host_names import LOCAL_HOST
from topologies.spec.load import load_spec
from topologies.spec.ports_and_subnets import default_subnet
from topologies.stack.inventory import Access, parse_access
from topologies.stack.ownership import owner_id
from topologies.stack.pulumi_cli.backend import local_backend
from topologies.throwaway.removal import remove_abandoned

ROOT = Path(__file__).resolve().parent.parent.parent
PREFIX = "t-"
OWN_IMAGES = "redis-topologies/node:"
LABEL = "redis-topologies"
PROJECT = "redis-topologies"
COMMAND_SECONDS = 300
FAILURES = pytest.StashKey[int]()
TAIL_CHARACTERS = 6000
NETWORK_STAYS = "timeout while waiting for state to become 'removed'"


@dataclass(frozen=True)
class Result:
    """A command that has ended. `code` is its exit status, `seconds` how long it took."""

    command: str
    code: int
    output: str
    errors: str
    seconds: float

    @property
    def text(self) -> str:
        return f"{self.output}\n{self.errors}"

    def told(self) -> str:
        """Format the result for an assertion message."""
        reason = self.output.partition("Diagnostics:")[2].partition("\nOutputs:")[0]  # before the inventory, which is long
        if len(reason) > 2 * TAIL_CHARACTERS:  # the error may stand before or after the progress of a long step
            reason = f"{reason[:TAIL_CHARACTERS]}\n…\n{reason[-TAIL_CHARACTERS:]}"
        shown = reason or self.text[-TAIL_CHARACTERS:]
        return f"`{self.command}` ended with {self.code} after {self.seconds:.1f} s:\n{shown}\n{self.errors[-TAIL_CHARACTERS:]}"

    def ok(self) -> "Result":
        assert self.code == ExitCode.OK, self.told()
        return self

    def failed(self, code: int | None = None) -> "Result":
        """Assert that the command failed (with `code`, if given) without a traceback."""
        assert self.code != 0 if code is None else self.code == code, f"expected a failure ({code}): {self.told()}"
        assert "Traceback" not in self.text, self.told()
        return self

    def says(self, *sentences: str) -> "Result":
        words = " ".join(self.text.split())
        for sentence in sentences:
            assert sentence in words, f"{sentence!r} is not in what {self.told()}"
        return self


def run(command: Sequence[str], env: Mapping[str, str], seconds: float = COMMAND_SECONDS, text: str | None = None) -> Result:
    """Run a command in the repository's folder. After `seconds` it is killed with its children, which is a failure."""
    started = time.monotonic()
    process = subprocess.Popen(
        command,
        cwd=ROOT,
        env=dict(env),
        stdin=subprocess.PIPE if text is not None else subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
        text=True,
        start_new_session=True,
    )
    try:
        output, errors = process.communicate(text, timeout=seconds)
    except subprocess.TimeoutExpired:
        os.killpg(process.pid, signal.SIGKILL)
        output, errors = process.communicate()
        errors += f"\nkilled after {seconds:g} s without an end"
    except BaseException:  # Ctrl-C: the command must not keep running during the cleanup
        os.killpg(process.pid, signal.SIGKILL)
        raise
    return Result(" ".join(command), process.returncode, output, errors, time.monotonic() - started)


def process_mark(pid: int) -> str | None:
    """Identify a running process by its pid and start time. Returns None if it does not exist."""
    try:
        fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    except OSError:
        return None
    return None if fields[0] == "Z" else f"{pid}:{fields[19]}"


def worker_number() -> tuple[int, int]:
    """This test process's number and how many there are, so that stacks made at the same moment take different subnets."""
    number = os.environ.get("PYTEST_XDIST_WORKER", "gw0").removeprefix("gw")
    return int(number), int(os.environ.get("PYTEST_XDIST_WORKER_COUNT", "1"))


def fresh_name(topic: str, stacks: Callable[[str], Sequence[str]] = lambda name: [name]) -> str:
    """A stack name that was not used before, with a preferred subnet that is free and that no other worker of this run takes.

    `stacks` maps a candidate name to the names of all stacks that are derived from it.
    """
    number, count = worker_number()
    taken = {config.get("Subnet") for network in engine().api.networks() for config in network["IPAM"].get("Config") or ()}
    while True:
        name = f"{PREFIX}{topic}-{secrets.token_hex(2)}"
        indices = {preferred_index(stack) for stack in stacks(name)}
        if all(index % count == number and str(default_subnet(index)) not in taken for index in indices):
            return name


def engine() -> docker.DockerClient:
    return docker_client(LOCAL_HOST)


def container_output(image: str, command: Sequence[str], **options: Any) -> bytes:
    """Run a container to its end. docker-py's own way follows the log, which may end before the last output has reached it."""
    container = engine().containers.run(image, command, detach=True, **options)
    try:
        assert container.wait()["StatusCode"] == 0, container.logs()
        return container.logs(stderr=False)
    finally:
        container.remove(force=True, v=True)


def build_image(name: str) -> None:
    """Build `client`, `redis-8.8`, … unless the engine has it, so that this does not count against a command's time limit."""
    for image in images_of(name):
        provide_image(engine(), image)


@dataclass
class Stack:
    """One throw-away stack. `folder` holds its Pulumi backend, passphrase and spec; `settings` override single fields."""

    name: str
    folder: Path
    spec: Path
    settings: dict[str, str] = field(default_factory=dict)
    extra_env: dict[str, str] = field(default_factory=dict)
    miscounted: set[str] = field(default_factory=set)
    """Names of its empty networks that Docker refuses to remove."""
    _outputs: dict[bytes, str] = field(default_factory=dict, repr=False)
    """Cache of `pulumi stack output`, keyed by the content of the state file."""

    @property
    def backend(self) -> str:
        return local_backend(self.folder / "state")

    @property
    def owner(self) -> str:
        """The owner label of everything that this stack makes."""
        return owner_id(self.name, self.backend)

    @property
    def stack_file(self) -> Path:
        return ROOT / ".stacks" / f"Pulumi.{self.name}.yaml"

    @property
    def env(self) -> dict[str, str]:
        env = {name: value for name, value in os.environ.items() if name != "PULUMI_CONFIG_PASSPHRASE"}
        return {
            **env,
            "PULUMI_BACKEND_URL": self.backend,
            "PULUMI_CONFIG_PASSPHRASE_FILE": str(self.folder / "passphrase"),
            "PULUMI_SKIP_UPDATE_CHECK": "true",
            "PULUMI_HIDE_NOTIFICATIONS": "true",
            "NO_COLOR": "1",
            **self.extra_env,
        }

    @property
    def note_file(self) -> Path:
        """The file that records this stack and its test process; see tests/live/sweep.py."""
        return self.stack_file.with_name(f"{self.name}.note.json")

    def note(self) -> None:
        self.note_file.parent.mkdir(exist_ok=True)
        note = {"name": self.name, "folder": str(self.folder), "spec": str(self.spec), "process": process_mark(os.getpid())}
        self.note_file.write_text(json.dumps(note))

    def prepare(self) -> None:
        """Make the backend and the stack, as a user does with `pulumi stack init`; nothing on the Docker engine yet."""
        (self.folder / "state").mkdir(parents=True, exist_ok=True)
        passphrase = self.folder / "passphrase"
        if not passphrase.exists():
            passphrase.touch(mode=0o600)
            passphrase.write_text(secrets.token_hex(16))
        self.stack_file.parent.mkdir(exist_ok=True)
        self.pulumi("stack", "init", self.name, "--non-interactive").ok()
        self.configure()

    def configure(self, **settings: str) -> None:
        """Write the stack's configuration file: the spec and the overrides of single fields."""
        self.settings |= settings
        present = (yaml.safe_load(self.stack_file.read_text()) if self.stack_file.exists() else None) or {}
        values = {"spec": str(self.spec), **self.settings}
        present["config"] = {f"{PROJECT}:{name}": value for name, value in values.items()}
        self.stack_file.write_text(yaml.safe_dump(present))

    def write_spec(self, spec: Mapping[str, Any]) -> None:
        """Replace the spec of a stack that was created from a mapping, not from a shared file."""
        assert self.spec.is_relative_to(self.folder), f"{self.spec} is not this stack's own"
        self.spec.write_text(yaml.safe_dump(dict(spec)))

    # ---- Pulumi ---------------------------------------------------------------------------------------------------

    def pulumi(self, *arguments: str, seconds: float = COMMAND_SECONDS) -> Result:
        return run(["pulumi", *arguments], self.env, seconds)

    def _on_stack(self, verb: str, *arguments: str, seconds: float = COMMAND_SECONDS) -> Result:
        return self.pulumi(verb, "--stack", self.name, "--non-interactive", *arguments, seconds=seconds)

    def build_image(self) -> None:
        """Build the image that the spec asks for, unless the spec is invalid or names an image from elsewhere."""
        with contextlib.suppress(InvalidInput):
            image = image_of(as_new_stack(load_spec(self.spec, self.settings)))
            if image.startswith(OWN_IMAGES):
                build_image(image.removeprefix(OWN_IMAGES))

    def up(self, *arguments: str, seconds: float = COMMAND_SECONDS) -> Result:
        self.build_image()
        return self._on_stack("up", "--yes", "--skip-preview", *arguments, seconds=seconds)

    def preview(self, *arguments: str) -> Result:
        self.build_image()
        return self._on_stack("preview", *arguments)

    def destroy(self, *arguments: str) -> Result:
        """`pulumi destroy`. When Docker has miscounted the stack's network, `down` follows, as the guide says."""
        result = self._on_stack("destroy", "--yes", "--skip-preview", *arguments)
        if result.code != ExitCode.OK and NETWORK_STAYS in result.text and not self.containers():
            self._remove_networks()
            if self.miscounted:
                return self.script("down")
        return result

    def _remove_networks(self) -> None:
        for network in engine().api.networks(filters=self._labels()):
            with contextlib.suppress(APIError):
                try:
                    remove_network(engine(), network["Id"])
                except NetworkInUse as refusal:
                    self.miscounted |= set() if refusal.containers else {network["Name"]}

    def script(self, name: str, *arguments: str, seconds: float = COMMAND_SECONDS, text: str | None = None) -> Result:
        """Run `scripts/NAME.py --stack …` as its users do, with `text` on its standard input."""
        return run([sys.executable, f"scripts/{name}.py", "--stack", self.name, *arguments], self.env, seconds, text)

    def _state(self) -> bytes:
        return b"".join(path.read_bytes() for path in (self.folder / "state").glob(f".pulumi/stacks/*/{self.name}.json"))

    def outputs(self) -> dict[str, Any]:
        """The stack's outputs; Pulumi is started only when its state has changed."""
        state = self._state()
        if not state or state not in self._outputs:
            answer = self.pulumi("stack", "output", "--json", "--show-secrets", "--stack", self.name, "--non-interactive")
            self._outputs = {state: answer.ok().output}
        outputs: dict[str, Any] = json.loads(self._outputs[state])
        return outputs

    # ---- what runs ------------------------------------------------------------------------------------------------

    def access(self) -> Access:
        """Return the stack's `Access`, after checking that every reachable server belongs to this stack."""
        access = parse_access(self.outputs(), self.name)
        with Fleet(access) as fleet:
            strangers = [
                str(answer)
                for answer in fleet.each(lambda link: link.ensure_ours()).values()
                if isinstance(answer, ToolkitError) and type(answer).__name__ == "NotOurs"
            ]
        assert not strangers, "\n".join(strangers)
        return access

    def containers(self) -> list[Container]:
        """This stack's own containers, running or not."""
        found: list[Container] = engine().containers.list(all=True, filters=self._labels(), ignore_removed=True)
        return found

    def container(self, node: str) -> Container:
        return engine().containers.get(f"redis-{self.name}-{node}")

    def volumes(self) -> list[str]:
        return sorted(volume.name for volume in engine().volumes.list(filters=self._labels()))

    def remove_volume(self, name: str) -> None:
        """Remove a volume, retrying while Docker reports it in use."""

        def missing() -> str:
            try:
                engine().volumes.get(name).remove()
            except NotFound:
                return ""
            except APIError as error:
                return str(error)
            return ""

        wait_until(f"the end of volume {name}", missing, 10)

    def remove_backups(self) -> None:
        """Remove the volumes that outlive every stack on purpose, and jobs that still use them."""
        client = engine()
        for container in client.containers.list(all=True, filters={"label": f"{BACKUP}={self.name}"}, ignore_removed=True):
            with contextlib.suppress(NotFound, APIError):
                container.remove(force=True)
        moments = [volume.name for volume in client.volumes.list(filters={"label": f"{BACKUP}={self.name}"})]
        for name in (home_volume(self.name), repository_volume(self.name), archive_volume(self.name), *moments):
            with contextlib.suppress(NotFound, APIError):
                client.volumes.get(name).remove()

    def _labels(self) -> dict[str, str | list[str] | bool]:
        return {"label": [f"{LABEL}.stack={self.name}", f"{LABEL}.owner={self.owner}"]}

    def leftovers(self) -> list[str]:
        """Everything on the engine that has this stack's name, by itself or in one of our labels, of any owner.

        Without networks that Docker has miscounted: nobody can remove them.
        """
        # Use the low-level API: the SDK's lists inspect each object, and those of other tests may be gone by then.
        api, prefix = engine().api, f"redis-{self.name}"
        found = [(entry["Names"][0].lstrip("/"), entry["Labels"]) for entry in api.containers(all=True)]
        found += [(entry["Name"], entry["Labels"]) for entry in (*(api.volumes()["Volumes"] or ()), *api.networks())]
        labels = (f"{LABEL}.stack", owned_objects.STACK, BACKUP)
        return sorted(
            name
            for name, own in found
            if name not in self.miscounted
            if name == prefix or name.startswith(f"{prefix}-") or self.name in {(own or {}).get(label) for label in labels}
        )

    def wait_healthy(self, access: Access, seconds: float) -> float:
        """Wait until every node's own view is as declared; returns the seconds that it took."""

        def missing() -> str:
            found = diagnose_servers(observe_stack(access), access.inventory)
            return "" if found.state is StackState.OK else "; ".join((str(found.state), *found.reasons))

        return wait_until(f"stack {self.name} as declared", missing, seconds)

    def wait_promoted(self, access: Access, lost: str, seconds: float) -> float:
        """Wait until another node of the shard of `lost` says that it is primary."""
        shard = access.inventory.node(lost).shard
        others = [node.name for node in access.inventory.data_nodes if node.shard == shard and node.name != lost]

        def missing() -> str:
            found = {name: observe_stack(access).of(name).is_primary for name in others}
            return "" if any(found.values()) else f"none of {', '.join(others)} is primary"

        return wait_until(f"a primary in place of {lost}", missing, seconds)

    # ---- the end --------------------------------------------------------------------------------------------------

    def remove(self) -> None:
        """Remove everything that this stack made, and never what another owner made. Labels are faster than Pulumi."""
        self._remove_fault_helpers()
        if self._reaches_beyond_the_engine():
            self._destroy_at_once()
        self._remove_by_label()
        if self.leftovers():
            self._destroy_at_once()
            self._remove_by_label()
        self.stack_file.unlink(missing_ok=True)
        self.stack_file.with_suffix(".yaml.bak").unlink(missing_ok=True)

    def _reaches_beyond_the_engine(self) -> bool:
        """Other hosts and backends need an environment, and the monitoring container is shared."""
        return bool(self.extra_env) or b":Monitoring" in self._state()

    def _remove_fault_helpers(self) -> None:
        for container in engine().containers.list(
            all=True, filters={"label": f"{owned_objects.STACK}={self.name}"}, ignore_removed=True
        ):
            with contextlib.suppress(NotFound, APIError):
                container.remove(force=True)
        for volume in engine().volumes.list(filters={"label": f"{owned_objects.STACK}={self.name}"}):
            with contextlib.suppress(NotFound, APIError):
                volume.remove(force=True)

    def _destroy_at_once(self) -> None:
        if not self.stack_file.exists():
            return
        if "PULUMI_BACKEND_URL" in self.extra_env or any((self.folder / "state").glob(".pulumi/locks/**/*.json")):
            self.pulumi("cancel", "--yes", "--stack", self.name)
        # Kill the servers, to skip their handovers.
        for container in self.containers():
            with contextlib.suppress(APIError):
                container.kill()
        self.destroy()

    def _remove_by_label(self) -> None:
        client = engine()
        for container in self.containers():
            with contextlib.suppress(NotFound):
                container.remove(force=True, v=True)
        for name in self.volumes():
            with contextlib.suppress(NotFound, APIError):
                client.volumes.get(name).remove()
        self.remove_backups()
        self._remove_networks()
        with contextlib.suppress(NotFound, APIError):
            client.volumes.get(f"redis-{self.name}-config").remove()
        for purpose in ("rehearsal", "elsewhere"):
            with contextlib.suppress(ToolkitError):
                remove_abandoned(client, purpose, self.name)


def failure_count(config: pytest.Config | None) -> int:
    """Tests that failed so far in this process."""
    return config.stash.get(FAILURES, 0) if config is not None else 0


@contextlib.contextmanager
def throw_away_stack(
    topic: str, spec: Path | Mapping[str, Any], folder: Path, config: pytest.Config | None = None, **settings: str
) -> Iterator[Stack]:
    """A prepared stack (not up yet); removed at the end whatever happens. `spec` is a file or a spec's own fields.

    `topic` becomes part of a name that is not used yet; a whole name (`t-…`) is taken as it is.

    With --keep-failed, a stack of which a test failed stays, and how to reach it is printed.
    """
    name = topic if topic.startswith(PREFIX) else fresh_name(topic)
    home = folder / name
    home.mkdir(parents=True)
    if isinstance(spec, Path):
        path = spec
    else:
        path = home / f"{name}.yaml"
        path.write_text(yaml.safe_dump(dict(spec)))
    stack = Stack(name, home, path, {**({"tls": mode} if (mode := os.environ.get(TLS_MODE)) else {}), **settings})
    failures = failure_count(config)
    stack.note()
    try:
        stack.prepare()
        yield stack
    finally:
        if config is not None and config.getoption("--keep-failed") and failure_count(config) > failures:
            print(f"kept: PULUMI_BACKEND_URL='{stack.backend}' PULUMI_CONFIG_PASSPHRASE_FILE={home}/passphrase stack {name}")
            stack.note_file.unlink(missing_ok=True)
        else:
            stack.remove()
            left = stack.leftovers()
            shutil.rmtree(home, ignore_errors=True)
            stack.note_file.unlink(missing_ok=True)
            assert not left, f"stack {name} left behind: {left}"


@contextlib.contextmanager
def deployed_stack(
    topic: str, spec: Path | Mapping[str, Any], folder: Path, config: pytest.Config | None = None, **settings: str
) -> Iterator[Stack]:
    """A `throw_away_stack` after `pulumi up`."""
    with throw_away_stack(topic, spec, folder, config, **settings) as stack:
        stack.up().ok()
        yield stack


def module_stack(create: Callable[..., contextlib.AbstractContextManager[Stack]], topic: str, spec: Mapping[str, Any]):
    """A fixture with one stack for all tests of a file. `create` is `running_stack`, or `deployed_stack` if they need Pulumi."""

    @pytest.fixture(scope="module")
    def stack(tmp_path_factory: pytest.TempPathFactory, pytestconfig: pytest.Config) -> Iterator[Stack]:
        with create(topic, spec, tmp_path_factory.mktemp(topic), pytestconfig) as made:
            yield made

    return stack


@dataclass(frozen=True)
class Counts:
    """What a run of pytest counted; `others` are failures, errors and skipped tests."""

    passed: int
    others: int
    failed: tuple[str, ...]


def run_infra(stack: Stack, *arguments: str) -> tuple[Result, Counts]:
    """Run the checks of `verify` in a subprocess, and count the results from its JUnit report."""
    report = stack.folder / f"infra-{secrets.token_hex(4)}.xml"
    command = [sys.executable, "-m", "pytest", "topologies/verify", "--stack", stack.name, "-q", "--tb=short"]
    result = run([*command, f"--junitxml={report}", *arguments], stack.env, COMMAND_SECONDS)
    return result, counts_of(report)


def counts_of(report: Path) -> Counts:
    """Read a JUnit report; without one nothing was counted."""
    if not report.exists():
        return Counts(0, 0, ())
    cases = list(ElementTree.parse(report).getroot().iter("testcase"))  # noqa: S314 - written by our own pytest
    bad = {case.get("name", "?") for case in cases if any(case.find(kind) is not None for kind in ("failure", "error"))}
    others = sum(1 for case in cases if any(case.find(kind) is not None for kind in ("failure", "error", "skipped")))
    return Counts(len(cases) - others, others, tuple(sorted(bad)))
