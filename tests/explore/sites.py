"""The stack of a scenario, perhaps with a standby: how it is created, looked at and removed."""

import contextlib
import os
import secrets
import shutil
import sys
import tempfile
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from pathlib import Path

from docker import DockerClient
from docker.errors import APIError, NotFound
from docker.models.containers import Container

from tests.explore import disks
from tests.explore.hosts import Hosts, started_hosts
from tests.explore.scenario import Scenario
from tests.explore.specs import spec_of
from tests.live.docker_hosts import HOSTS
from tests.live.harness import COMMAND_SECONDS, OWN_IMAGES, Result, Stack, build_image, engine, fresh_name, run
from tests.live.real_modules import modules_image
from tests.live.receivers import bridge_address
from tests.live.sweep import end_updates
from topologies.errors import Unreachable
from topologies.health.observing.observation import NodeState, observe_stack
from topologies.stack.inventory import Access, NodeEntry, parse_access

LAUNCHER = """
import signal, sys
signal.signal(signal.SIGHUP, signal.SIG_DFL)
signal.signal(signal.SIGINT, signal.default_int_handler)
sys.argv[0] = "redis-topologies"
from topologies.commands.main import main
main()
"""
PROGRAM = (sys.executable, "-c", LAUNCHER)
"""The command line of the release that is first on PYTHONPATH. It gets its signals also if the search runs under `nohup`."""


@dataclass
class Site(Stack):
    """A stack as the user of an installed package has it, from `up FILE`."""

    known: Access | None = None
    """The last outputs that it had. A stack that is down, or whose `up` has failed, may have none."""
    hosts: Hosts | None = None
    busy: set[str] = field(default_factory=set)
    """The containers whose server runs a slow command."""

    def pulumi(self, *arguments: str, seconds: float = COMMAND_SECONDS) -> Result:
        return run(["pulumi", "--cwd", self.env["REDIS_TOPOLOGIES_PROJECT"], *arguments], self.env, seconds)

    def refresh(self) -> None:
        with contextlib.suppress(Unreachable):
            self.known = parse_access(self.outputs(), self.name)

    def running(self) -> dict[str, str]:
        """The state of each node's container that runs: `running`, or `paused` if it cannot answer."""
        nodes, states = self.known.inventory.nodes, {}
        for host in {node.docker_host for node in nodes} - (self.hosts.dead if self.hosts else set()):
            own = {node.container for node in nodes if node.docker_host == host}
            for entry in self._engine(host).api.containers(filters={"name": f"redis-{self.name}-"}):
                if (name := entry["Names"][0].lstrip("/")) in own and entry["State"] in ("running", "paused"):
                    is_silent = name in self.busy or (self.hosts and host in self.hosts.unplugged)
                    states[name] = "paused" if is_silent else entry["State"]
        return states

    def _engine(self, host: str) -> DockerClient:
        return self.hosts.engine(host) if self.hosts else engine()

    def folder_of(self, node: NodeEntry) -> Path:
        return self.hosts.volumes(node.docker_host) / node.volume / "_data" if self.hosts else disks.folder_of(node.volume)

    def answering(self) -> list[NodeState]:
        """Only running nodes are asked, because each hung one would cost a timeout."""
        states, inventory = self.running(), self.known.inventory
        nodes = tuple(node for node in inventory.nodes if states.get(node.container) == "running")
        asked = self.known.model_copy(update={"inventory": inventory.model_copy(update={"nodes": nodes})})
        return list(observe_stack(asked).answering) if nodes else []

    def primaries(self) -> list[NodeState]:
        return [node for node in self.answering() if node.is_primary and (node.cluster is None or node.cluster.slots)]

    def container_of(self, node: NodeEntry) -> Container | None:
        if self.hosts and node.docker_host in self.hosts.dead:
            return None
        try:
            return self._engine(node.docker_host).containers.get(node.container)
        except NotFound:
            return None

    def forget(self) -> None:
        """Remove the stack and its state, so that the next `up` makes a new one with the same name and addresses."""
        _remove(self)
        self.note()
        for folder in ("state", "user"):
            shutil.rmtree(self.folder / folder)
        (self.folder / "state").mkdir()


class Sites:
    """`live` is the site to which applications write. The `spare` is another stack, for a migration."""

    def __init__(self, sites: list[Site], spare: Site | None = None) -> None:
        self.all, self.spare = sites, spare
        self.live = sites[0]

    @property
    def other(self) -> Site:
        """The site that is not live, or the only one."""
        return next((site for site in self.all if site is not self.live), self.live)

    def writable(self) -> int:
        return sum(bool(site.primaries()) for site in self.all)

    def follow_promotion(self) -> None:
        """Applications move when their site has become the standby of the other one."""
        if self.other is not self.live and self.other.primaries():
            nodes = [node for node in self.live.answering() if node.info]
            if nodes and all(node.is_standby for node in nodes):
                self.live = self.other


@contextlib.contextmanager
def declared_sites(scenario: Scenario, release: Path) -> Iterator[Sites]:
    """Sites with their spec files, not up yet. `release` is a folder with the package. All is removed at the end."""
    spec, has_standby = spec_of(scenario, HOSTS), scenario.settings["standby"] == "on"
    has_spare = "migrate-and-back" in scenario.commands
    for image in (f"{scenario.settings['engine']}-{spec['engine']['version']}", "client", *spec.keys() & {"endpoint"}):
        build_image(image)
    if scenario.is_on_hosts:  # they reach no registry, and would wait for one
        spec["engine"]["image"] = f"{OWN_IMAGES}{scenario.settings['engine']}-{spec['engine']['version']}"
    if scenario.settings["spec"] == "modules":
        spec["engine"]["image"] = modules_image(spec["engine"]["version"])

    def names(name: str) -> list[str]:
        return [f"{name}-a", f"{name}-b"] if has_standby or has_spare else [name]

    if has_standby:  # both sites are on this Docker engine, and reach each other's published ports through its default bridge
        spec["network"] = {"address": bridge_address()}
    with tempfile.TemporaryDirectory(prefix="explore-") as home, contextlib.ExitStack() as cleanup:
        folder = Path(home)
        (folder / "state").mkdir()
        (folder / "passphrase").write_text(secrets.token_hex(16))
        (folder / "app.password").write_text(secrets.token_hex(24))
        hosts = cleanup.enter_context(started_hosts()) if scenario.is_on_hosts else None
        env = {
            **(hosts.machines.environment if hosts else {}),
            "PYTHONPATH": os.fspath(release),
            "XDG_STATE_HOME": f"{folder}/user",
            "REDIS_TOPOLOGIES_PROJECT": f"{folder}/user/redis-topologies/project",
            "REDIS_TOPOLOGIES_JSON_ERRORS": "1",
            "PYTHONUNBUFFERED": "1",
            "COLUMNS": "1000",
        }
        chosen = names(fresh_name("explore", names))
        sites = [Site(name, folder, folder / f"{name}.yaml", extra_env=env, hosts=hosts) for name in chosen]
        single = {"topology": "standalone", "engine": spec["engine"], "memory": {"maxmemory": "256mb"}}
        for site in sites:
            site.write_spec(spec if site is sites[0] else single if has_spare else {**spec, "standby_of": {"stack": chosen[0]}})
            site.note()
            cleanup.callback(_remove, site)
        yield Sites(sites[:1], sites[1]) if has_spare else Sites(sites)


def _remove(site: Site) -> None:
    """Remove by labels, which takes a fraction of the time of `down`."""

    def remove(container: Container) -> None:
        with contextlib.suppress(NotFound, APIError):
            container.remove(force=True, v=True)

    end_updates(site.name)
    with ThreadPoolExecutor() as pool:
        list(pool.map(remove, site.containers()))
    disks.release(f"redis-{site.name}-")
    site.remove()
    for name in site.leftovers():  # Docker makes a volume anew, without labels, if an accident removes it during an update
        if name.endswith("-data"):
            site.remove_volume(name)
    site.note_file.unlink(missing_ok=True)
    assert not site.leftovers(), f"stack {site.name} left behind: {site.leftovers()}"
