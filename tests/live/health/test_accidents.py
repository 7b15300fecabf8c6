"""After each accident `status` objects, the command that it advises succeeds, and the stack is healthy with all its data."""

import json
import secrets
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

import pytest
import redis

from tests.live import accidents
from tests.live.accidents import Accident, Subject, disconnects, docker, removes_with_its_volume, sends
from tests.live.harness import build_image, throw_away_stack
from tests.live.ledger import fill, lost, wait_until_durable
from tests.live.programs import IMAGE, Program, own_backend, removed_at_the_end
from topologies import PROGRAM
from topologies.health.observing.observation import observe_stack
from topologies.stack.inventory import parse_access

pytestmark = [pytest.mark.live, pytest.mark.full]

SMALL: dict[str, Any] = {
    "memory": {"maxmemory": "64mb"},
    "replication": {"backlog": "8mb"},
    "persistence": {"policy": "aof", "aof": {"fsync": "always"}},
}
KEYS = 200

TO_CONTAINERS: dict[str, Accident] = {
    "primary-stopped": docker("primary", "stop"),
    "primary-killed": docker("primary", "kill"),
    "primary-paused": docker("primary", "pause"),
    "primary-removed": docker("primary", "remove", force=True),
    "primary-renamed": accidents.renames,
    "primary-disconnected": disconnects("primary"),
    "primary-lost-with-volume": removes_with_its_volume("primary"),
    "restart-policy-off": docker("primary", "update", restart_policy={"Name": "no"}),
    "memory-limit-raised": docker("replica", "update", mem_limit="1g", memswap_limit="1g"),
    "another-network-joined": accidents.joins_the_default_bridge,
    "network-removed-while-stopped": accidents.stops_all_and_removes_the_network,
    "network-removed-while-running": accidents.disconnects_all_and_removes_the_network,
    "all-removed-but-the-data": accidents.removes_all_but_the_data,
}
UNDER_PLAIN_PULUMI = {
    "primary-killed": True,
    "primary-disconnected": True,
    "primary-removed": False,
    "primary-renamed": False,
    "network-removed-while-stopped": False,
    "all-removed-but-the-data": False,
}
"""Whether `pulumi up` alone heals it: it cannot create again what its state believes to exist."""
TO_SERVERS: dict[str, Accident] = {
    "append-only-file-off": sends("primary", "CONFIG SET appendonly no"),
    "eviction-changed": sends("replica", "CONFIG SET maxmemory-policy allkeys-lru"),
    "application-user-deleted": sends("primary", "ACL DELUSER app"),
    "admin-locked-out": sends("replica", "ACL SETUSER admin resetpass"),
    "primary-frozen": accidents.freezes_the_server,
    "primary-follows-nobody": sends("primary", "REPLICAOF 127.0.0.1 2"),
}
TO_SENTINEL: dict[str, Accident] = {
    "service-removed": sends("sentinel", "SENTINEL REMOVE main"),
    "never-promoted": sends("replica", "CONFIG SET replica-priority 0"),
    "sentinel-lost-with-volume": removes_with_its_volume("sentinel"),
}
TO_CLUSTER: dict[str, Accident] = {
    "replica-reset": sends("replica", "CLUSTER RESET HARD"),
    "slots-deleted": sends("primary", "CLUSTER DELSLOTSRANGE 0 99"),
    "replica-disconnected": disconnects("replica"),
}
IN_A_PROGRAM: dict[str, Accident] = {
    "killed": docker("primary", "kill"),
    "removed": docker("primary", "remove", force=True),
    "network-removed-while-stopped": accidents.stops_all_and_removes_the_network,
    "append-only-file-off": TO_SERVERS["append-only-file-off"],
}


@contextmanager
def keeping_its_data(subject: Subject) -> Iterator[None]:
    """Writes that all replicas have before the block are there after it."""
    access = subject.access
    ledger = fill(access, secrets.token_hex(4), KEYS)
    wait_until_durable(access)
    yield
    assert lost(access, ledger) == []


class OnOneStack:
    topology: str

    @pytest.fixture(scope="class")
    @classmethod
    def subject(cls, tmp_path_factory: pytest.TempPathFactory, pytestconfig: pytest.Config) -> Iterator[Subject]:
        spec = {**SMALL, "topology": cls.topology, "replicas": 1}
        with throw_away_stack("accident", spec, tmp_path_factory.mktemp("accidents"), pytestconfig) as stack:
            stack.script("up").ok()
            yield Subject(stack.access(), stack.env, f"redis-topologies status --stack {stack.name}")


class TestReplication(OnOneStack):
    topology = "replication"

    @pytest.mark.parametrize("name", TO_CONTAINERS)
    def test_containers(self, subject: Subject, name: str) -> None:
        before = {container.id for container in subject.containers()}
        with keeping_its_data(subject):
            TO_CONTAINERS[name](subject)
            left = before & {container.id for container in subject.containers()}
            subject.follow_advice()
        assert left <= {container.id for container in subject.containers()}, "a container was replaced, with its memory"
        assert subject.node("primary") == "node-1", "applications have the address of node-1"

    @pytest.mark.parametrize("name", UNDER_PLAIN_PULUMI)
    def test_plain_pulumi_heals_or_names_the_command_that_does(self, subject: Subject, name: str) -> None:
        stack = subject.access.inventory.stack
        with keeping_its_data(subject):
            TO_CONTAINERS[name](subject)
            update = subject.type(f"pulumi up --stack {stack} --yes --skip-preview --suppress-outputs")
            print(update.text)
            assert (update.code == 0) == UNDER_PLAIN_PULUMI[name], update.told()
            if update.code:
                update.failed().says(command := f"redis-topologies up --stack {stack}")
                subject.type(command).ok()
            assert subject.verdict()["reasons"] == []

    @pytest.mark.parametrize("name", TO_SERVERS)
    def test_servers(self, subject: Subject, name: str) -> None:
        with keeping_its_data(subject):
            TO_SERVERS[name](subject)
            subject.follow_advice()
        assert subject.node("primary") == "node-1"
        assert all(node.info and node.info.persistence.aof_enabled for node in observe_stack(subject.access).nodes)

    def test_a_promoted_replica_follows_again_and_its_files_can_be_merged(self, subject: Subject) -> None:
        with keeping_its_data(subject):
            subject.ask("replica", "REPLICAOF NO ONE")
            (split,) = subject.verdict()["problems"]
            subject.type(split["remedy"]).ok()
            if left := subject.verdict()["problems"]:  # unless it followed again before it had noted its own history
                assert [problem["kind"] for problem in left] == ["kept_files"]
                subject.follow_advice()
        assert subject.node("primary") == "node-1"


class TestSentinel(OnOneStack):
    topology = "sentinel"

    @pytest.mark.parametrize("name", TO_SENTINEL)
    def test_accident(self, subject: Subject, name: str) -> None:
        with keeping_its_data(subject):
            TO_SENTINEL[name](subject)
            subject.follow_advice()


class TestCluster(OnOneStack):
    topology = "cluster"

    @pytest.mark.parametrize("name", TO_CLUSTER)
    def test_accident(self, subject: Subject, name: str) -> None:
        with keeping_its_data(subject):
            TO_CLUSTER[name](subject)
            subject.follow_advice()

    def test_repair_ends_only_when_status_agrees(self, subject: Subject) -> None:
        with keeping_its_data(subject):
            subject.ask("primary", "CONFIG SET appendonly no")
            TO_CLUSTER["replica-reset"](subject)
            subject.type(subject.status.replace(" status ", " repair ")).ok().says("nothing is wrong any more")
            assert subject.verdict()["reasons"] == []


class TestOwnProgram:
    @pytest.fixture(scope="class")
    @classmethod
    def program(cls, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Program]:
        build_image("redis-8.0")
        folder = tmp_path_factory.mktemp("program")
        fields = {**SMALL, "replicas": 1, "engine": {"image": IMAGE}}
        (folder / "Pulumi.yaml").write_text("name: shop\nruntime: {name: python, options: {virtualenv: .venv}}\n")
        (folder / ".venv").symlink_to(sys.prefix)
        (folder / "__main__.py").write_text(
            f"import pulumi\nfrom topologies import Replication\ncache = Replication('cache', **{fields!r})\n"
            "pulumi.export('cache', {'inventory': cache.inventory, 'credentials': cache.credentials})\n"
            "pulumi.export('url', cache.connection['host']['url'])\n"
        )
        program = Program(folder, f"t{secrets.token_hex(2)}", own_backend(folder))
        with removed_at_the_end([program], f"shop-{program.stack}-cache"):
            program.init()
            program.up()
            yield program

    @pytest.fixture(scope="class")
    @classmethod
    def subject(cls, program: Program) -> Subject:
        access = parse_access(outputs_of(program)["cache"], f"shop-{program.stack}-cache")
        return Subject(access, program.env, f"{PROGRAM} status --project {program.folder}")

    @pytest.mark.parametrize("name", IN_A_PROGRAM)
    def test_accident(self, subject: Subject, name: str) -> None:
        with keeping_its_data(subject):
            IN_A_PROGRAM[name](subject)
            subject.follow_advice()

    def test_pulumi_alone_starts_a_killed_node(self, subject: Subject, program: Program) -> None:
        with keeping_its_data(subject):
            subject.container("primary").kill()
            program.up()
            assert subject.verdict()["reasons"] == []

    def test_pulumi_alone_names_the_command_for_a_removed_node(self, subject: Subject, program: Program) -> None:
        subject.container("replica").remove(force=True)
        failed = program.attempt("pulumi", "up", "--yes", "--skip-preview", "--non-interactive", "--suppress-outputs")
        told = failed.stdout + failed.stderr
        subject.follow_advice()
        assert failed.returncode != 0
        assert "node-2 is gone" in told
        assert "Traceback" not in told, told

    def test_the_exported_url_follows_a_switchover(self, subject: Subject, program: Program) -> None:
        subject.type(f"{PROGRAM} switchover --project {program.folder}").ok()
        with redis.Redis.from_url(outputs_of(program)["url"]) as client:
            assert client.set("after", "the switchover")
        program.run("pulumi", "preview", "--expect-no-changes", "--non-interactive")


def outputs_of(program: Program) -> dict[str, Any]:
    found: dict[str, Any] = json.loads(program.run("pulumi", "stack", "output", "--json", "--show-secrets"))
    return found
