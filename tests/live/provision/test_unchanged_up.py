"""Only our own decision replaces a container."""

import json

import pytest

from tests.live.harness import build_image, engine, fresh_name, throw_away_stack
from tests.live.ledger import fill, lost
from tests.live.unchanged_up import assert_up_replaces_nothing, carrying_specs, docker_objects
from tests.spec_forms import with_value

CACHE = {"topology": "sentinel", "replicas": 1, "persistence": {"policy": "none"}, "endpoint": {}, "limits": {"cpus": 1}}
MISREAD = {
    "docker:index/container:Container": {"user": "0999", "hostname": "other", "stopTimeout": 1, "sysctls": {"a": "b"}},
    "docker:index/network:Network": {"driver": "other", "internal": True, "ipamConfigs": [{"subnet": "10.0.0.0/8"}]},
    "docker:index/volume:Volume": {"driver": "other", "driverOpts": {"a": "b"}},
}
"""What another provider or Docker engine might read back. The provider replaces a resource for each of these."""


@pytest.mark.parametrize("number", range(len(carrying_specs())))
def test_up_does_what_its_preview_showed_and_then_nothing_even_after_a_refresh(number, tmp_path, pytestconfig):
    (tmp_path / "backups").mkdir()
    spec = with_value(carrying_specs()[number], "backup.repository", str(tmp_path / "backups"))
    with throw_away_stack("shape", spec, tmp_path, pytestconfig) as stack:
        stack.preview("--save-plan", str(tmp_path / "plan.json")).ok()
        stack.up("--plan", str(tmp_path / "plan.json")).ok()
        assert_up_replaces_nothing(stack)


def test_nothing_is_replaced_whatever_the_provider_reads_back(make, tmp_path):
    stack = make(CACHE)
    written, before = fill(stack.access(), "before"), docker_objects(stack)
    state = json.loads(stack.pulumi("stack", "export", "--stack", stack.name).ok().output)
    resources = {resource["urn"].rpartition("::")[2]: resource for resource in state["deployment"]["resources"]}
    assert resources["node-1"]["inputs"]["cpus"] != resources["node-1"]["outputs"]["cpus"], "the provider's own misreading"
    del resources["carrier"]  # it never runs, and may be replaced
    for resource in resources.values():
        if misread := MISREAD.get(resource["type"]):
            resource["outputs"].update(misread)
            resource["outputs"].pop("__pulumi_raw_state_delta", None)  # it describes the former outputs
    (tmp_path / "state.json").write_text(json.dumps(state))
    stack.pulumi("stack", "import", "--file", str(tmp_path / "state.json"), "--stack", stack.name).ok()

    stack.up("--diff").ok()

    assert docker_objects(stack) == before
    assert lost(stack.access(), written) == []


def test_the_new_image_of_a_tag_reaches_the_nodes_through_their_gates(make, request):
    build_image("redis-8.0")
    repository = fresh_name("moving")
    engine().api.tag("redis-topologies/node:redis-8.0", repository, "1")
    request.addfinalizer(lambda: engine().api.remove_image(f"{repository}:1", force=True))
    stack = make(
        {"topology": "replication", "replicas": 1, "persistence": {"policy": "none"}, "engine": {"image": f"{repository}:1"}}
    )
    written = fill(stack.access(), "before")
    base = engine().containers.create(f"{repository}:1")
    newer = base.commit(repository, "1", changes=["LABEL newer=yes", "WORKDIR /tmp", "USER redis", "ENV NEWER=yes"])
    base.remove(v=True)

    stack.up().ok()

    assert {stack.container(name).attrs["Image"] for name in ("node-1", "node-2")} == {newer.id}
    assert lost(stack.access(), written) == []
    assert_up_replaces_nothing(stack)  # the provider reads the image's own settings back


def test_plain_pulumi_repairs_stopped_containers_also_without_their_network(make):
    stack = make({"topology": "replication", "replicas": 1, "endpoint": {}})
    written = fill(stack.access(), "before")
    names = ("endpoint", "node-2", "node-1")
    before = {name: stack.container(name).id for name in names}
    for name in names[:2]:
        stack.container(name).stop()

    stack.up("--refresh").ok()
    assert {name: stack.container(name).id for name in names} == before

    for name in names:
        stack.container(name).stop()
    engine().api.remove_network(f"redis-{stack.name}")
    stack.up("--refresh").ok()

    assert lost(stack.access(), written) == []
    assert stack.container("endpoint").status == "running"
    stack.preview("--expect-no-changes").ok()
