"""What a production spec becomes in a sandbox."""

import pytest

from topologies.errors import InvalidInput
from topologies.paths import PROJECT_FOLDER
from topologies.spec.fields.stack import Spec
from topologies.spec.load import spec_from_data
from topologies.testing.specs import TOPOLOGIES, sandbox_spec
from topologies.throwaway.isolation import LEFT_OUT, isolated
from topologies.util.byte_sizes import MIB

PRODUCTION = """
topology: Cluster
engine: {name: redis, version: "7.0"}
shards: 12
memory: {maxmemory: 8Gi, eviction: allkeys-lru}
replication: {backlog: 1gb, replica_buffer: 2gb}
cluster: {node_timeout_seconds: 15s, full_coverage: yes}
tls: {mode: required, ca: /etc/pki/shop}
network: {port_base: 7000}
backup: {schedule: "@daily"}
monitoring: {}
users: {worker: "~jobs:* +@all"}
"""


def made(source=None, **fields):
    return spec_from_data(isolated(sandbox_spec(source, fields)), "the sandbox", "sandbox")


@pytest.fixture
def shop(tmp_path):
    (tmp_path / "shop.yaml").write_text(PRODUCTION)
    return tmp_path / "shop.yaml"


def test_a_production_spec_becomes_small_and_fast_and_behaves_the_same(shop):
    spec = made(shop)
    assert (spec.shard_count, spec.memory.maxmemory, spec.cluster.node_timeout_seconds) == (3, 256 * MIB, 2)
    assert (spec.memory.eviction, spec.cluster.full_coverage, spec.engine.version) == ("allkeys-lru", True, "7.0")
    assert (spec.tls.mode, list(spec.users)) == ("required", ["worker"])
    assert (spec.tls.ca, spec.monitoring, spec.backup.schedule, spec.network.port_base) == (None, None, None, None)


@pytest.mark.parametrize(
    "section",
    [
        "backup: {repository: 's3:https://backups.example/shop', ca: pki/only-in-production.pem}",
        "monitoring: {slack: SET_IN_PRODUCTION}",
    ],
)
def test_a_section_that_is_left_out_may_need_what_only_production_has(shop, section):
    shop.write_text(f"topology: sentinel\n{section}")
    assert made(shop).topology == "sentinel"


def test_a_problem_in_the_rest_of_a_file_is_shown_with_its_line(shop):
    shop.write_text("topology: sentinel\nbackup: {ca: missing.pem}\nreplicas: 9")
    with pytest.raises(InvalidInput, match=r"(?s)1 problem.*replicas is 9.*line 3"):
        made(shop)


def test_fields_that_a_test_names_win(shop):
    spec = made(str(shop), shards=4, cluster={"node_timeout_seconds": "5s"}, tls="off")
    assert (spec.shard_count, spec.cluster.node_timeout_seconds, spec.cluster.full_coverage) == (4, 5, True)
    assert not spec.tls.is_on


@pytest.mark.parametrize("engine", ["valkey-8.1", "valkey:8.1", "Valkey 8.1", {"name": "valkey", "version": 8.1}])
def test_an_engine_may_be_one_word(shop, engine):
    found = made(shop, engine=engine).engine
    assert (found.name, found.version) == ("valkey", "8.1")


def test_another_engine_does_not_inherit_the_files_version(shop):
    assert made(shop, engine="valkey").engine.version != "7.0"


def test_another_version_does_not_run_the_files_image(shop):
    shop.write_text("topology: standalone\nengine: {image: shop/redis:8.0.2}")
    assert made(shop, engine={"version": "7.2"}).engine.image is None


@pytest.mark.parametrize("file", TOPOLOGIES)
@pytest.mark.parametrize("topology", TOPOLOGIES)
def test_every_spec_can_be_tried_as_every_topology_with_one_url(file, topology):
    spec = made(PROJECT_FOLDER / "configs" / f"{file}.yaml", topology=topology)
    assert spec.topology == topology
    assert (spec.endpoint is not None) == (topology in ("replication", "sentinel"))
    assert (spec.network.announce == "localhost") == (topology == "cluster")


@pytest.mark.parametrize(
    ("source", "fields", "sentence"),
    [
        ("shopp.yaml", {}, "there is no file shopp.yaml"),
        (None, {"topolgy": "cluster"}, "did you mean topology"),
        (None, {"topology": "ring"}, "ring"),
        (None, {"topology": ["cluster", "sentinel"]}, "topology"),
        ("cluster", {"shards": 2}, "at least 3 primaries"),
        (None, {"engine": None}, "engine"),
    ],
)
def test_a_wrong_spec_is_refused_with_the_reason(source, fields, sentence):
    with pytest.raises(InvalidInput, match=sentence):
        made(source, **fields)


def test_every_field_of_a_spec_is_left_out_or_known_to_stay_inside_the_stack():
    """A new field that names a host, a file, a port or a receiver belongs into `isolated`."""
    harmless = {
        "topology", "engine", "shards", "replicas", "memory", "persistence", "restart", "replication", "sentinel", "cluster",
        "endpoint", "tls", "rotation", "limits", "objectives", "users", "password_only_login", "passwordless_login", "parameters",
        "app_commands",
    }  # fmt: skip
    assert set(Spec.model_fields) - set(LEFT_OUT) == harmless
