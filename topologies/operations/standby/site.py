"""Reads and writes the link files on the data nodes of a site, runs their script, and finds the other site."""

import logging
from collections.abc import Callable, Iterable, Mapping
from concurrent.futures import ThreadPoolExecutor
from functools import cached_property
from pathlib import Path
from typing import Any, Literal

from docker.errors import APIError

from topologies.docker.containers.node_containers import DATA, run_script
from topologies.docker.containers.revival import OWNER_LABEL
from topologies.docker.engine.docker_client import TIMEOUT_SECONDS, connect
from topologies.docker.engine.engine_affinity import engine_of
from topologies.docker.engine.stack_engines import StackEngines
from topologies.errors import CheckFailed, NotOurs, ToolkitError, Unreachable
from topologies.health.observing.observation import Observation
from topologies.operations.standby.record import Record, parse_record, recorded_site
from topologies.operations.standby.source import Source, read_source
from topologies.plan.config_files import CONFIG, SCRIPTS
from topologies.remedies import Remedy
from topologies.spec.fields.stack import Spec
from topologies.stack.find_project import find_project
from topologies.stack.inventory import Access
from topologies.stack.pulumi_cli.failures import NoStack
from topologies.stack.stack import DeployedAccess, Project, Stack

FOLDER = f"{DATA}/site"
_READ = f"! cd {FOLDER} 2>/dev/null || grep -s '' other promoted forced state || :"
_WRITE = f'umask 077 && mkdir -p {FOLDER} && cd {FOLDER} && put() {{ printf "%s\\n" "$2" > new && mv new "$1"; }}'

log = logging.getLogger(__name__)


class Site:
    """Methods act on the data nodes called `names`, all at once. They raise Unreachable, NotOurs or CheckFailed."""

    def __init__(self, access: Access) -> None:
        self.access, self.inventory, self.name = access, access.inventory, access.inventory.stack
        self._engines = StackEngines(self.inventory)

    def read(self, names: Iterable[str]) -> dict[str, Record]:
        return {name: parse_record(text) for name, text in self._run(names, lambda _: _READ).items()}

    def write_link(self, names: Iterable[str], other: Source) -> None:
        values = {"CA": other.ca, "LINK": other.link_file, "OTHER": f"{other.name} {other.digest}"}
        self._run(names, lambda _: f'{_WRITE} && put ca.crt "$CA" && put link "$LINK" && put other "$OTHER"', values)

    def record_promotion(self, names: Iterable[str], at: int, is_forced: bool = False) -> None:
        """`at` is a Unix time. `is_forced` means that the other site does not know of the promotion."""
        self._run(names, lambda _: f"{_WRITE} && put promoted {at}" + (" && put forced yes" if is_forced else ""))

    def accept_other_data(self, names: Iterable[str]) -> None:
        """Let nodes keep their data aside and follow the other site, even if its data looks older."""
        self._run(names, lambda _: f"{_WRITE} && put accept yes")

    def forget(self, names: Iterable[str], *files: Literal["forced", "fence", "state"]) -> None:
        self._run(names, lambda _: "rm -f " + " ".join(f"{FOLDER}/{file}" for file in files))

    def follower(self, names: Iterable[str], command: Literal["start", "stop", "probe", "fence"]) -> None:
        script = f"{CONFIG}/{SCRIPTS}/standby.sh"
        remedy = f"run {Remedy.UP(self.name).command()} with this release first"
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
        """The recorded engine of this stack; DOCKER_HOST may name that of the other site."""
        return connect(engine_of(self.name, lambda: self.inventory.owner), TIMEOUT_SECONDS)


def answering(observation: Observation) -> list[str]:
    """The data nodes that answer."""
    return [node.name for node in observation.nodes if node.info]


def _project(access: Access) -> Project | None:
    """The project that the stack was opened from; None inside a Pulumi program."""
    return access.origin.project if isinstance(access, DeployedAccess) else None


def other_site(access: Access, records: Mapping[str, Record]) -> Site | None:
    """The other site, if this project manages it. The spec of one site must name the other in `standby_of`."""
    project = _project(access)
    if source := access.inventory.declared.standby_of:
        return None if source.is_managed_elsewhere else Site((project or find_project(source.stack)).stack(source.stack).access())
    if name := recorded_site(records):
        return _standby_site((project or find_project(name)).stack(name), access.inventory.stack)
    return _search_standby(access.inventory.stack, project)


def is_other_site_up(access: Access, records: Mapping[str, Record]) -> bool:
    """Whether this project has deployed the stack that the nodes know as the other site. Raises NoStack without its state."""
    name = recorded_site(records)
    return name is not None and "inventory" in (_project(access) or find_project(name)).stack(name).outputs()


def _search_standby(source: str, project: Project | None) -> Site | None:
    """Search the project for the standby of a stack. A stack that has lost its volumes has no record of it."""
    try:
        stacks = (project or find_project(source)).stacks()
    except ToolkitError as error:  # no standby can have found its source in such a project
        log.info("the stacks of the project cannot be listed: %s", error)
        return None
    candidates = (stack for stack in stacks if stack.name != source and _may_name(stack, source))
    return next(filter(None, (_standby_site(stack, source) for stack in candidates)), None)


def _may_name(stack: Stack, source: str) -> bool:
    """Whether `stack` names `source`. Its spec is asked first, because that is much faster to read than its state."""
    readers: tuple[Callable[[], Spec], ...] = (stack.spec, lambda: stack.access().inventory.declared)
    for read_spec in readers:
        try:
            named = read_spec().standby_of
        except ToolkitError as error:  # an unrelated stack must not keep this one from starting
            log.info("whether stack %s is a standby is unknown: %s", stack, error)
        else:
            return named is not None and named.stack == source
    return False


def _standby_site(stack: Stack, source: str) -> Site | None:
    """The site of `stack`, if it is up and was deployed as the standby of `source`."""
    try:
        named = stack.access().inventory.declared.standby_of if "inventory" in stack.outputs() else None
    except NoStack:
        return None
    return Site(stack.access()) if named and named.stack == source else None


def foreign_source(access: Access) -> Source | None:
    """The other site, if another machine or project manages it. Raises InvalidInput when its files cannot be read."""
    declared, project = access.inventory.declared.standby_of, _project(access)
    return read_source(declared, project.folder if project else Path()) if declared and declared.is_managed_elsewhere else None
