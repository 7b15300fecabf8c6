"""Data on its ways between bare servers, which start within a second: as files, and through a relay."""

import io
import subprocess
import tarfile
from collections.abc import Iterator
from contextlib import ExitStack, closing, contextmanager
from pathlib import Path

from tests.live.bare_cluster import PURPOSE, bare_cluster
from tests.live.data.every_write import read_contents
from tests.live.harness import ROOT, build_image, engine, fresh_name
from tests.live.plain_source import PlainSource
from topologies.docker.containers import owned_objects
from topologies.migration.relay import TO_STACK, remove_relays, start_relays
from topologies.migration.source import Source, SourceAddress, find_source
from topologies.migration.source_flows import Flows
from topologies.migration.source_server import Login, binary_connection
from topologies.migration.target import Target, stack_as_source
from topologies.servers.server_connection import BinaryConnection
from topologies.stack.inventory import Access, TemporaryEngine

MODULE = "/opt/tally.so"
FOLDER = "/tmp"  # noqa: S108 - in the containers
APPEND_ONLY = ("--dir", FOLDER, "--appendonly", "yes", "--appendfsync", "always", "--repl-diskless-sync-delay", "0")


@contextmanager
def cluster_of(name: str, version: str, module_image: str = "") -> Iterator[Access]:
    """A bare cluster that writes append-only files, and whose inventory has its real engine."""
    settings = ["appendonly yes", "appendfsync always", "repl-diskless-sync-delay 0"]
    facts = {"version": version}
    if module_image:
        settings.append(f"loadmodule {MODULE}")
        facts |= {"image": module_image, "modules": (MODULE,)}
    with bare_cluster("\n".join(settings), version, name, module_image) as access:
        inventory = access.inventory
        parameters = {"data": {**inventory.parameters["data"], "appendonly": "no"}}  # it has no volumes whose room is checked
        update = {"engine": inventory.engine.model_copy(update=facts), "parameters": parameters}
        yield access.model_copy(update={"inventory": inventory.model_copy(update=update)})


@contextmanager
def image_with_module(base: str, folder: Path) -> Iterator[str]:
    """An image of ours with the module of `tally_module.c` at MODULE."""
    build_image(base)
    subprocess.run(["cc", "-shared", "-fPIC", "-o", folder / "tally.so", ROOT / "tests/live/tally_module.c"], check=True)
    (folder / "Dockerfile").write_text(f"FROM redis-topologies/node:{base}\nCOPY tally.so {MODULE}\n")
    tag = f"{fresh_name('tally')}:1"
    engine().images.build(path=str(folder), tag=tag, rm=True, network_mode="none")
    try:
        yield tag
    finally:
        engine().images.remove(tag, force=True)


def as_source(server: PlainSource) -> Source:
    return find_source(SourceAddress.parse(server.url), Login())


@contextmanager
def connected(source: Source) -> Iterator[list[BinaryConnection]]:
    with ExitStack() as stack:
        yield [stack.enter_context(binary_connection(server, source.login)) for server in source.primaries]


def contents_of(servers: Source | Access) -> dict:
    with connected(servers if isinstance(servers, Source) else stack_as_source(servers)) as connections:
        return read_contents(*connections)


@contextmanager
def following(source: Source, target: Target, relay_engine: TemporaryEngine) -> Iterator[Flows]:
    """A migration that has copied all keys, and passes on changes when it is asked to."""
    name = fresh_name("relay")
    try:
        relays = start_relays(name, TO_STACK, relay_engine, source)
        with closing(Flows(relays, target, print, lambda _: None)) as flows:
            for relay in relays:
                relay.await_copy(lambda *_: None)
            flows.open()
            flows.copy()
            yield flows
    finally:
        remove_relays(name, TO_STACK)


def fetch_files(container, folder: Path) -> Path:
    """The data folder of the servers in a container, on this machine."""
    stream, _ = container.get_archive(FOLDER)
    with tarfile.open(fileobj=io.BytesIO(b"".join(stream))) as archive:
        for member in archive:
            archive.extract(member, folder)
    return folder / "tmp"


def container_of(access: Access):
    """The container of a bare cluster."""
    containers = (engine().containers.get(found.id) for found in owned_objects.find(engine(), PURPOSE, access.inventory.stack))
    address = access.inventory.data_nodes[0].address
    return next(each for each in containers if address in str(each.attrs["NetworkSettings"]["Networks"]).split("'"))
