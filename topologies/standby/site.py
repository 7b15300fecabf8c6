"""One of two sites: the files that tell its data nodes about the other one, and the script that follows that."""

import hashlib
import shlex
from collections.abc import Callable, Iterable, Mapping
from concurrent.futures import ThreadPoolExecutor
from functools import cached_property
from pathlib import Path
from typing import Any, Literal

from docker.errors import APIError

from topologies.errors import CheckFailed, InvalidInput, NotOurs, Unreachable
from topologies.health.observation import Observation
from topologies.hosts.docker_client import TIMEOUT_SECONDS, connect
from topologies.hosts.engine_affinity import engine_of
from topologies.hosts.node_containers import DATA, run_script
from topologies.hosts.revival import OWNER_LABEL
from topologies.hosts.stack_engines import StackEngines
from topologies.plan.config_files import CONFIG, SCRIPTS
from topologies.pulumi_cli.failures import NoStack
from topologies.servers.node_connections import endpoint
from topologies.spec.fields.standby import StandbyOf
from topologies.stack.find_project import find_project
from topologies.stack.inventory import Access
from topologies.stack.program_project import SavedOutputs
from topologies.stack.stack import DeployedAccess, Project
from topologies.standby.record import Record, parse_record

FOLDER = f"{DATA}/site"
_READ = f"! cd {FOLDER} 2>/dev/null || grep -s '' other forced state || :"
_WRITE = f'umask 077 && mkdir -p {FOLDER} && cd {FOLDER} && put() {{ printf "%s\\n" "$2" > new && mv new "$1"; }}'


class Site:
    """Methods act on the data nodes called `names`, all at once. They raise Unreachable, NotOurs or CheckFailed."""

    def __init__(self, access: Access) -> None:
        self.access, self.inventory, self.name = access, access.inventory, access.inventory.stack
        self._engines = StackEngines(self.inventory)

    def read(self, names: Iterable[str]) -> dict[str, Record]:
        return {name: parse_record(text) for name, text in self._run(names, lambda _: _READ).items()}

    def write_link(self, names: Iterable[str], other: Access) -> None:
        values = {"CA": other.inventory.ca, "LINK": _link(other), "OTHER": f"{other.inventory.stack} {link_digest(other)}"}
        self._run(names, lambda _: f'{_WRITE} && put ca.crt "$CA" && put link "$LINK" && put other "$OTHER"', values)

    def mark(self, names: Iterable[str], file: Literal["forced", "accept"]) -> None:
        """`forced`: the other site does not know of this one's promotion. `accept`: follow it although it has less data."""
        self._run(names, lambda _: f"{_WRITE} && put {file} yes")

    def forget(self, names: Iterable[str], *files: Literal["forced", "state"]) -> None:
        self._run(names, lambda _: "rm -f " + " ".join(f"{FOLDER}/{file}" for file in files))

    def follower(self, names: Iterable[str], command: Literal["start", "stop", "probe"]) -> None:
        script, remedy = f"{CONFIG}/{SCRIPTS}/standby.sh", f"run redis-topologies up --stack {self.name} with this release first"
        self._run(names, lambda name: f"if [ -e {script} ]; then sh {script} {CONFIG}/{name} {command}; else ! echo {remedy}; fi")

    def _run(
        self, names: Iterable[str], script: Callable[[str], str], environment: Mapping[str, str] | None = None
    ) -> dict[str, str]:
        def run(name: str) -> tuple[str, str]:
            node = self.inventory.node(name)
            engine = self._engines.of(node) if self.inventory.is_on_hosts else self._only_engine
            try:
                container = engine.containers.get(node.container)
                if container.labels.get(OWNER_LABEL) != self.inventory.owner:
                    raise NotOurs(f"the container {node.container} has another owner; nothing was written to it")
                code, output = run_script(container, script(name), environment=environment)
            except APIError as error:
                raise Unreachable(f"nothing can be run in {node.container}: {error.explanation or error}") from None
            if code:
                raise CheckFailed(f"a step failed in {node.container}: {output or f'code {code}'}")
            return name, output

        with ThreadPoolExecutor() as pool:
            return dict(pool.map(run, names))

    @cached_property
    def _only_engine(self) -> Any:
        """That of the other site is not the engine of this process."""
        return connect(engine_of(self.name, lambda: self.inventory.owner), TIMEOUT_SECONDS)


def answering(observation: Observation) -> list[str]:
    """The data nodes that answer."""
    return [node.name for node in observation.nodes if node.info]


def link_digest(other: Access) -> str:
    return hashlib.sha256((_link(other) + other.inventory.ca).encode()).hexdigest()[:16]


def _link(other: Access) -> str:
    nodes = " ".join("{}={}:{}".format(node.address, *endpoint(node)) for node in other.inventory.data_nodes)
    return f"SOURCE_NODES={shlex.quote(nodes)}\nSOURCE_PASSWORD={shlex.quote(other.credentials.password('backup'))}"


def open_source(source: StandbyOf, project: Project | None = None) -> DeployedAccess:
    """Without a `project`, that of the running Pulumi program. Raises ToolkitError when the outputs cannot be read."""
    if source.outputs is None:
        return (project or find_project(source.stack)).stack(source.stack).access()
    saved = SavedOutputs((project.folder if project else Path()) / Path(source.outputs).expanduser())
    if source.stack not in saved.outputs():
        raise InvalidInput(f"standby_of.stack is {source.stack}, but {source.outputs} has {', '.join(saved.outputs())}")
    return saved.by_full_name(source.stack).access()


def other_site(access: Access, records: Mapping[str, Record]) -> Site | None:
    """The stack that this one's spec names, or else the recorded one, as long as that is up and its spec names this one."""
    project = access.origin.project if isinstance(access, DeployedAccess) else None
    if source := access.inventory.declared.standby_of:
        return Site(open_source(source, project))
    if not (name := next((record.other_site for record in records.values() if record.other_site), None)):
        return None
    other = (project or find_project(name)).stack(name)
    try:
        named = other.access().inventory.declared.standby_of if other.outputs() else None
    except NoStack:
        return None
    return Site(other.access()) if named and named.stack == access.inventory.stack else None


def is_managed_elsewhere(access: Access) -> bool:
    """Whether the other site of this stack is known by saved outputs only, which lead to no Docker engine."""
    source = access.inventory.declared.standby_of
    return source is not None and source.outputs is not None
