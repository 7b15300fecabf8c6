"""What an earlier release created keeps its nodes, network and volumes under this one, and its backups can be restored."""

import json
import secrets
import sys
import time
from collections.abc import Callable, Iterable
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import pytest

from tests.conftest import FIGURE
from tests.live.crashes import Crashes
from tests.live.faults import kill_servers
from tests.live.harness import ROOT, build_image, engine, throw_away_stack
from tests.live.ledger import Load, fill, lost, wait_until_durable
from tests.live.programs import Program, own_backend, removed_at_the_end
from tests.live.releases import check_out, replaces_open_containers, up_with, update_as_deployed
from tests.waiting import wait_until
from topologies.stack.inventory import Access, parse_access

pytestmark = [pytest.mark.live, pytest.mark.full, pytest.mark.may_skip, pytest.mark.separate(seconds=100)]

RELEASES = {
    "0.1": "44cd29e",
    "0.2": "a2e3d5a",
    "0.3": "9b60d1d9",
    "0.4": "da0b7378",
    "0.5": "b3c58c87",
    "0.5+": "db58cc28",
    "0.6": "2e9a0205",
    "0.7": "29196000",
    "0.8": "a1bdad98",
    "0.9": "a450960a",
    "0.10": "80b8dcc0",
}
"""`0.5+` is 0.5.0 with the fixes that were published before 0.6.0.

The commits 97c648f5 (0.6.0), e95f4577 (0.7.0) and cc8bbd79 (0.8.0) differ from those above only in their documentation.
"""
ARCHIVED = {"backup": {"point_in_time": True}, "memory": {"maxmemory": "256mb"}}
PROGRAM = f"""
import pulumi
from topologies import Replication

cache = Replication("cache", replicas=1, **{ARCHIVED})
pulumi.export("inventory", cache.inventory)
pulumi.export("credentials", cache.credentials)
"""
TRANSFORMED = """
import pulumi
from topologies import Standalone

def transform(args):
    if args.type_ == "docker:index/container:Container" and "node" in args.name:
        more = {
            "envs": [pulumi.Output.secret("TEAM=shop")],
            "logOpts": {"max-size": "50m", "tag": "cache"},
            "labels": [*args.props["labels"], {"label": "team", "value": "shop"}],
        }
        return pulumi.ResourceTransformResult({**args.props, **more}, args.opts)

Standalone("cache", pulumi.ResourceOptions(transforms=[transform]), memory={"maxmemory": "64mb"})
"""
ARCHIVE_SECONDS = 120


@pytest.fixture
def release(version: str, tmp_path_factory: pytest.TempPathFactory) -> Path:
    build_image("redis-8.0")  # the default engine of 0.1 and 0.2
    build_image("client")
    return check_out(RELEASES[version], tmp_path_factory.mktemp(f"release-{version}"))


def cases(*, in_suite: Iterable[str], others: Iterable[str] = ()) -> list[Any]:
    """Each case is a release, or `RELEASE-TOPOLOGY`. Those `in_suite` belong to the release suite."""
    marked = [pytest.param(*case.split("-"), marks=pytest.mark.release) for case in in_suite]
    return [*marked, *(pytest.param(*case.split("-")) for case in others)]


def objects(stack: str) -> dict[str, Any]:
    """Collect what an upgrade must keep: node containers with their start times, volumes with their labels, the network."""
    api, label = engine().api, {"label": f"redis-topologies.stack={stack}"}
    running = engine().containers.list(filters={"label": [label["label"], "redis-topologies.node"]})
    nodes = {container.name: (container.id, container.attrs["State"]["StartedAt"]) for container in running}
    assert nodes
    volumes = {volume["Name"]: volume["Labels"] for volume in api.volumes(filters=label)["Volumes"]}
    networks = {network["Name"]: network["Id"] for network in api.networks(filters=label)}
    return {**nodes, **volumes, **networks}


def lasting_objects(stack: str) -> dict[str, Any]:
    """Those that the first `up` keeps of a stack whose nodes other machines may reach."""
    found = objects(stack)
    if replaces_open_containers():
        return {name: value for name, value in found.items() if not isinstance(value, tuple)}
    return found


@pytest.mark.parametrize(
    ("version", "topology"),
    cases(
        in_suite=(
            "0.1-replication",
            "0.4-sentinel",
            "0.5+-cluster",
            "0.6-sentinel",
            "0.7-standalone",
            "0.8-cluster",
            "0.9-sentinel",
        ),
        others=("0.1-cluster", "0.5-replication"),
    ),
)
def test_no_node_is_replaced_unless_it_is_open(
    topology: str, release: Path, tmp_path: Path, pytestconfig: pytest.Config, record_property: Any
) -> None:
    spec = release / "configs" / f"{topology}.yaml"
    with throw_away_stack(f"release-{topology}", spec, tmp_path, pytestconfig) as stack:
        stack.build_image()
        up_with(release, stack)
        access, before = stack.access(), lasting_objects(stack.name)
        with Load(access, "during") as load:
            load.wait_for(200)
            came = stack.up().ok()
            written = len(load.ledger.acknowledged)
            load.wait_for(written + 200)

        after = objects(stack.name)
        assert {name: after.get(name) for name in before} == before, came.told()
        assert lost(access, load.ledger) == []
        errors = load.ledger.unknown
        record_property(FIGURE, f"{topology}: {written} writes in {came.seconds:.0f} s of up, {errors} errors, none lost")
        stack.wait_healthy(stack.access(), 60)
        stack.preview("--expect-no-changes").ok()

        stack.configure(tls="preferred")  # which 0.1 did not know
        stack.up().ok()
        stack.wait_healthy(stack.access(), 60)
        assert lost(stack.access(), load.ledger) == []


@pytest.mark.parametrize("version", cases(in_suite=["0.1"], others=list(RELEASES)[1:]))
def test_down_before_the_first_up_keeps_data_and_passwords(release, tmp_path, pytestconfig):
    with throw_away_stack("release-down", release / "configs" / "standalone.yaml", tmp_path, pytestconfig) as stack:
        stack.build_image()
        up_with(release, stack)
        before = stack.access()
        written = fill(before, "before", 200)
        stack.script("recover").ok()
        stack.script("down").ok().says("kept the volumes")
        stack.script("up").ok()
        after = stack.access()
        assert before.credentials.passwords.items() <= after.credentials.passwords.items()
        assert lost(after, written) == []
        stack.script("down", "--data", "delete").ok().says("deleted the volumes")


@pytest.mark.parametrize("version", cases(in_suite=["0.7"]))
def test_a_cache_with_limits_keeps_its_containers_until_a_limit_changes(release, tmp_path, pytestconfig):
    spec = {
        "topology": "sentinel",
        "replicas": 1,
        "persistence": {"policy": "none"},
        "limits": {"cpus": 1, "files": 15000},
        "labels": {"team": "shop"},
        "passwordless_login": True,
        "backup": {"schedule": "0 3 1 1 *"},
    }
    with throw_away_stack("release-cpus", spec, tmp_path, pytestconfig) as stack:
        stack.build_image()
        up_with(release, stack)
        written = fill(stack.access(), "before")
        before, agent = objects(stack.name), stack.container("backup-agent").id

        stack.up().ok()
        stack.up("--refresh").ok()
        assert objects(stack.name) == before
        assert (stack.container("backup-agent").id != agent) == replaces_open_containers()

        stack.write_spec(spec | {"limits": {"files": 15000}})
        stack.up().ok()
        after = objects(stack.name)
        assert {name for name in before if after[name] != before[name]} == {
            f"redis-{stack.name}-node-{number}" for number in (1, 2)
        }
        assert lost(stack.access(), written) == []


@pytest.mark.parametrize(("version", "topology"), [("0.3", "sentinel"), ("0.3", "cluster")])
def test_running_nodes_get_the_failover_on_crash(topology, release, tmp_path, pytestconfig):
    with throw_away_stack("release-crash", release / "configs" / f"{topology}.yaml", tmp_path, pytestconfig) as stack:
        up_with(release, stack)
        update_as_deployed(stack)
        with Crashes(stack).under_load() as crashes:
            first = crashes.writer()
            wait_until("a health check", lambda: crashes.run(first, "[ -s /data/last-offset ] || echo none"), 30, 0.5)
            with crashes.crashing(first):
                kill_servers(stack, [crashes.inventory.node(first)])
            assert crashes.writer() != first, crashes.logs()
            crashes.check()


@pytest.mark.parametrize("version", cases(in_suite=["0.8"]))
def test_a_switchover_works_before_the_first_up_and_is_led_by_the_same_node_after_it(release, tmp_path, pytestconfig):
    fallback = "a sentinel is asked"
    with throw_away_stack("release-switch", release / "configs" / "sentinel.yaml", tmp_path, pytestconfig) as stack:
        up_with(release, stack)
        access = stack.access()
        with Load(access, "switching", writers=2, pause=0.01) as load:
            load.wait_for(20)
            stack.script("switchover", "--to", "node-3").ok().says(fallback)
            update_as_deployed(stack)
            container = stack.container("node-3")
            container.exec_run(container.attrs["Config"]["Healthcheck"]["Test"][1:])  # Docker would within a minute
            assert fallback not in stack.script("switchover", "--to", "node-1").ok().told()
            stack.wait_healthy(access, 60)
        assert lost(access, load.ledger) == []


def command_of(release: Path, shell: Program, *options: str) -> Callable[..., str]:
    """`redis-topologies` of a checkout."""
    return lambda *words: shell.run(f"{release}/.venv/bin/python", "-P", "-m", "topologies.commands", *words, *options)


def wait_until_archived(command):
    """Wait until the backup agent has archived a second after now, and return it. An agent that restarts misses some."""
    now = int(time.time())

    def last_second():
        ranges = json.loads(command("archive", "ranges", "--json"))["all"]
        return max((last for _, last in ranges), default=0)

    wait_until(f"a second after {now} in the archive", lambda: "" if last_second() > now else "none", ARCHIVE_SECONDS)
    return last_second()


def assert_upgrade_keeps_everything(
    access: Access, old: Callable[..., str], new: Callable[..., str], switch: Callable[[], None]
) -> None:
    """Back up and archive with the `old` command; `switch` releases; then update and restore with the `new` one."""
    in_backup = fill(access, "in-backup", 200)
    wait_until_durable(access)
    backup = json.loads(old("backup", "create", "--json"))["id"]
    in_archive = fill(access, "in-archive", 200)
    second = wait_until_archived(old)
    latest, before = fill(access, "latest", 200), lasting_objects(access.inventory.stack)

    switch()
    new("up")
    wait_until_archived(new)
    after = objects(access.inventory.stack)
    assert {name: after.get(name) for name in before} == before
    assert [len(lost(access, keys)) for keys in (in_backup, in_archive, latest)] == [0, 0, 0]
    new("restore", "--at", str(second), "--accept-loss")
    assert [len(lost(access, keys)) for keys in (in_backup, in_archive, latest)] == [0, 0, 200]
    new("restore", "--backup", backup, "--accept-loss")
    assert [len(lost(access, keys)) for keys in (in_backup, in_archive, latest)] == [0, 200, 200]


@pytest.mark.parametrize("version", cases(in_suite=["0.3"], others=["0.6", "0.8", "0.9"]))
def test_a_checkout_s_stack_backup_and_archive(release: Path, tmp_path: Path, pytestconfig: pytest.Config) -> None:
    spec = {"topology": "cluster", "shards": 3, "replicas": 1, **ARCHIVED}
    with throw_away_stack("release-checkout", spec, tmp_path, pytestconfig) as stack:
        up_with(release, stack)
        old, new = (command_of(root, Program(root, stack.name, stack.env), "--stack", stack.name) for root in (release, ROOT))
        assert_upgrade_keeps_everything(stack.access(), old, new, switch=lambda: None)


@contextmanager
def program_of(release, tmp_path, code):
    """A program that a release has deployed, the name of its stack, and a function that switches it to this release."""
    venv, env = tmp_path / "shop" / ".venv", own_backend(tmp_path)
    program = Program(venv.parent, f"t{secrets.token_hex(2)}", env | {"PATH": f"{venv}/bin:{env['PATH']}"})
    stack = f"shop-{program.stack}-cache"
    program.folder.mkdir()
    (program.folder / "Pulumi.yaml").write_text("name: shop\nruntime: {name: python, options: {virtualenv: .venv}}\n")
    (program.folder / "__main__.py").write_text(code)
    venv.symlink_to(release / ".venv")

    def switch() -> None:
        venv.unlink()
        venv.symlink_to(sys.prefix)

    program.init()
    with removed_at_the_end([program], stack):
        program.up()
        yield program, stack, switch


@pytest.mark.parametrize("version", cases(in_suite=["0.7"], others=["0.8"]))
def test_a_transform_that_has_arrived_replaces_nothing_until_it_is_removed(release, tmp_path):
    with program_of(release, tmp_path, TRANSFORMED) as (program, stack, switch):
        before = lasting_objects(stack)
        assert "TEAM=shop" in engine().containers.get(f"redis-{stack}-node-1").attrs["Config"]["Env"]
        switch()
        program.up()
        assert lasting_objects(stack) == before

        (program.folder / "__main__.py").write_text(TRANSFORMED.replace("[transform]", "[]"))
        assert "node-1 is replaced for a transform" in program.run("pulumi", "preview", "--non-interactive")


@pytest.mark.parametrize("version", cases(in_suite=["0.2"], others=["0.4", "0.5+", "0.7"]))
def test_a_component_s_stack_backup_and_archive(release: Path, tmp_path: Path) -> None:
    with program_of(release, tmp_path, PROGRAM) as (program, stack, switch):
        access = parse_access(json.loads(program.run("pulumi", "stack", "output", "--json", "--show-secrets")), stack)
        old, new = (command_of(root, program, "--project", str(program.folder)) for root in (release, ROOT))
        assert_upgrade_keeps_everything(access, old, new, switch)
