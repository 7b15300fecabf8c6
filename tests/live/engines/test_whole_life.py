"""The whole life of a cluster on each tested engine: it begins on the version before, and ends as the target of a migration."""

import json
from pathlib import Path
from typing import Any

import pytest

from tests.drills.drilling import journal_of, run_drill
from tests.live.contents import contents, fill_all_types
from tests.live.harness import Stack, build_image, throw_away_stack
from tests.live.ledger import wait_until_durable
from tests.live.migrating import migrate
from tests.live.official_layout import MODULE, official_image, require_registry
from tests.live.other_engine import other_engine
from tests.live.plain_source import plain_source
from tests.smoke.checks import HANG_SECONDS, assert_verified
from tests.waiting import wait_until
from toolchain.images import images_of
from topologies.servers.application_client import application_client
from topologies.servers.node_connections import node_client
from topologies.spec.engine_versions import TESTED, reads_data_of, release

pytestmark = [pytest.mark.full, pytest.mark.separate(seconds=210)]

SPEC = {
    "topology": "cluster",
    "memory": {"maxmemory": "64mb"},
    "cluster": {"node_timeout_seconds": 2},
    "backup": {"point_in_time": True},
    "objectives": {"unavailable": {"crash": "any"}},
}
KEYS_PER_TYPE = 20
ON_DOCKER_28 = release("redis", "8.8")
ELSEWHERE = (ON_DOCKER_28, release("redis", "8.0"))
"""The life on Docker 28 begins with Redis 8.0, and many other tests run on it."""


def version_before(server):
    """Return the newest other tested engine whose data `server` reads, or `server` itself if there is none."""
    older = [other for other in TESTED if other != server and reads_data_of(server, other)]
    return older[-1] if older else server


def declared(server):
    return {"name": server.name, "version": server.version}


def write(stack: Stack, prefix: str) -> None:
    access = stack.access()
    with application_client(access) as client:
        fill_all_types(client, prefix, KEYS_PER_TYPE)
        for number in range(KEYS_PER_TYPE if access.inventory.engine.modules else 0):
            client.execute_command("TALLY.ADD", f"tally:{number}", 100 + number)
    wait_until_durable(access)


def data(stack: Stack) -> dict[bytes, Any]:
    """Return each key's type, value and whether it expires. Moving a key shifts the exact expiry."""
    found = contents(stack.access(), {b"tally-sum": "TALLY.GET"})
    return {key: (kind, value, expiry > 0) for key, (kind, value, expiry) in found.items()}


def change(stack: Stack, **settings: str) -> None:
    before = data(stack)
    stack.configure(**settings)
    stack.up().ok()
    stack.wait_healthy(stack.access(), HANG_SECONDS)
    assert data(stack) == before


def servers_second(stack: Stack) -> int:
    access = stack.access()
    with node_client(access, access.inventory.data_nodes[0]) as client:
        return int(client.time()[0])


def archived_until(stack: Stack) -> int:
    code, noted = stack.container("backup-agent").exec_run(["cat", "/backup/archive.json"])
    return int((json.loads(noted).get("restorable") or (0, 0))[1]) if code == 0 else 0


def scale_and_recover(stack: Stack) -> None:
    """Scale out and in, then restore a backup of the other shape and a point in time after both reshards."""
    change(stack, shards="4")
    backup, backed_up = json.loads(stack.script("backup", "create", "--json").ok().output), data(stack)
    change(stack, shards="3")
    write(stack, "before-the-moment")
    at_moment, moment = data(stack), servers_second(stack) + 1
    wait_until("the next second", lambda: "" if servers_second(stack) > moment else "not over", HANG_SECONDS)
    write(stack, "after-the-moment")
    wait_until("the archive", lambda: "" if archived_until(stack) >= moment else "behind", HANG_SECONDS)
    stack.script("restore", "--at", str(moment), "--accept-loss").ok()
    assert data(stack) == at_moment
    stack.script("restore", "--backup", backup["id"], "--accept-loss").ok()
    assert data(stack) == backed_up


def move_in(stack: Stack, server) -> None:
    with plain_source(image=f"{server.name}-{server.version}") as source:
        source.fill(100)
        migrate(stack, "run", "--from", source.url, "--accept-loss", password="").ok()
        source.client().set("meanwhile", 1)
        migrate(stack, "cut-over", password="").ok()
        migrate(stack, "confirm", password="").ok()
    assert data(stack).keys() == {b"meanwhile", *(f"key:{number}".encode() for number in range(100))}


def live_on(stack: Stack, server, folder: Path) -> None:
    engine = stack.access().inventory.engine
    assert release(engine.name, engine.version) == server
    assert_verified(stack)
    scale_and_recover(stack)
    if not stack.access().inventory.replicas:
        change(stack, replicas="1")
    move_in(stack, server)
    drill = run_drill(stack, "crash-primary", folder / "drill", "--no-up", "--rate", "50", "--clients", "2")
    assert journal_of(drill.ok(), folder / "drill").result == "met"


def as_parameter(server):
    """The release suite has the oldest Redis and the newest Valkey. Most of its other steps run on the newest Redis."""
    newest_valkey = [other for other in TESTED if other.name == "valkey"][-1]
    marks = [pytest.mark.release] if server in (TESTED[0], newest_valkey) else []
    return pytest.param(server, id=f"{server.name}-{server.version}", marks=marks)


@pytest.mark.parametrize("server", [as_parameter(server) for server in TESTED if server not in ELSEWHERE])
def test_the_whole_life(server, tmp_path, pytestconfig):
    with throw_away_stack("life", {**SPEC, "engine": declared(version_before(server))}, tmp_path, pytestconfig) as stack:
        stack.up().ok()
        write(stack, "first")
        change(stack, engine=json.dumps(declared(server)))
        live_on(stack, server, tmp_path)


def test_the_whole_life_on_docker_28_in_the_official_layout_with_a_module(tmp_path, pytestconfig):
    """With the containerd image store, and from a registry. To be short, it gets its replicas only for the last steps."""
    needed = ("redis-8.0", "redis-8.8", "client")
    for name in needed:
        build_image(name)
    require_registry()  # the other engine's network has no way to a package mirror
    with (
        other_engine("containerd", [image for name in needed for image in images_of(name)]),
        official_image(tmp_path / "old", "8.0", has_module=True) as old,
        official_image(tmp_path / "new", "8.8", has_module=True) as new,
        throw_away_stack("official", {**SPEC, "replicas": 0, "engine": {"image": old}}, tmp_path, pytestconfig) as stack,
    ):
        stack.up().ok()
        assert stack.access().inventory.engine.modules == (MODULE,)
        write(stack, "first")
        change(stack, **{"engine.image": new})
        live_on(stack, ON_DOCKER_28, tmp_path)
