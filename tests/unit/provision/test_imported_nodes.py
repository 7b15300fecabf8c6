"""Which containers from outside Pulumi are replaced, and when a plain `pulumi up` is refused because of them."""

from contextlib import nullcontext

import pytest

from tests.existing import hosts_after
from tests.unit.provision.test_conflicts import plan_of
from topologies.docker.containers.revision import IMPORTED, REVISION_LABEL
from topologies.provision import program
from topologies.provision.preflight.imported_nodes import RecordedObjects, nodes_with_other_storage, with_edited_nodes
from topologies.provision.preflight.update import PlanRefused, Update

PLAN = plan_of("replication", replicas=1)
NODE = "redis-shop-node-2"


def recorded(host, **changes):
    """A state with the containers of a host. `changes` are for the entry of NODE, and `name=None` leaves it out."""
    resources = []
    for name, inspection in host.inspections.items():
        entry = {"name": name, "id": inspection["Id"], "revision": "0123"} | (changes if name == NODE else {})
        labels = {"redis-topologies.stack": "shop", REVISION_LABEL: entry["revision"]}
        outputs = entry | {"labels": [{"label": label, "value": value} for label, value in labels.items()]}
        resources += [{"type": "docker:index/container:Container", "outputs": outputs}] if entry["name"] else []
    return RecordedObjects.of(resources, "shop")


@pytest.fixture
def host():
    (found,) = hosts_after(PLAN)
    for inspection in found.inspections.values():
        inspection["State"]["Status"] = "running"
    return found


@pytest.mark.parametrize("entry", [{"id": "former"}, {"revision": IMPORTED}], ids=["before its import", "after it"])
def test_a_node_from_outside_is_replaced_only_if_drift_would_report_it(host, entry):
    def replaced():
        return Update(plan=PLAN, hosts=(with_edited_nodes(host, PLAN, recorded(host, **entry)),)).replaced

    assert replaced() == set()
    host.inspections[NODE]["HostConfig"]["Memory"] = 0  # `up` sets that back in place
    assert replaced() == set()
    host.inspections[NODE]["HostConfig"]["Privileged"] = True
    assert replaced() == {NODE}


def test_what_an_engine_misreports_replaces_no_node_that_pulumi_has_created(host):
    host.inspections[NODE]["HostConfig"]["Privileged"] = True
    assert with_edited_nodes(host, PLAN, recorded(host)).edited == set()
    assert with_edited_nodes(host, PLAN, RecordedObjects()).edited == set()


def test_a_node_on_another_volume_is_named(host):
    host.inspections[NODE]["Mounts"][1]["Name"] = "other"
    assert list(nodes_with_other_storage([with_edited_nodes(host, PLAN, recorded(host, id="former"))], PLAN)) == ["node-2"]


@pytest.mark.parametrize(
    ("plan", "entry", "is_refused"),
    [
        (PLAN, {"id": "former"}, False),
        (PLAN, {"name": None}, True),
        (plan_of("replication", replicas=1, labels={"team": "shop"}), {"id": "former"}, True),
        (plan_of("standalone"), {"id": "former"}, True),
    ],
    ids=["unchanged", "dropped by a refresh", "to be replaced", "to be removed"],
)
def test_plain_pulumi_goes_on_only_if_it_need_not_touch_such_a_container(host, plan, entry, is_refused):
    with pytest.raises(PlanRefused, match=f"lacks the running containers {NODE},") if is_refused else nullcontext():
        program._check_unknown_containers(Update(plan=plan, hosts=(host,)), recorded(host, **entry))


@pytest.mark.parametrize(
    ("plan", "is_refused"),
    [(PLAN, False), (plan_of("replication", replicas=1, labels={"team": "shop"}), True), (plan_of("standalone"), True)],
    ids=["unchanged", "to be replaced", "to be removed"],
)
def test_a_node_that_an_earlier_release_has_retained_needs_an_unchanged_update_first(host, plan, is_refused):
    resource = {"type": "docker:index/container:Container", "retainOnDelete": True, "outputs": {"name": NODE}}
    with pytest.raises(PlanRefused, match=f"retain_on_delete for {NODE},") if is_refused else nullcontext():
        program._check_retained_nodes(Update(plan=plan, hosts=(host,)), RecordedObjects.of([resource], "shop"))
