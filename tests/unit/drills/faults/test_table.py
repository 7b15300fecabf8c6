"""The table of faults, and the names that reports of earlier releases have for them."""

import pytest

from tests.unit.observations import inventory_of
from topologies.drills.definition import catalogue, read
from topologies.drills.faults.fault import Fault, Scene
from topologies.drills.faults.plan import FaultPlan, PublicOptions
from topologies.drills.faults.table import FAULTS, PUBLIC_FAULTS, create_fault
from topologies.drills.script.fault_methods import FAULT_NAMES, FaultMethods
from topologies.errors import InvalidInput
from topologies.stack.inventory import Access, Credentials


def subclasses(base):
    for subclass in base.__subclasses__():
        yield subclass
        yield from subclasses(subclass)


def test_no_two_faults_have_the_same_name():
    assert {fault for fault in subclasses(Fault) if "declaration" in vars(fault)} == set(FAULTS.values())


def test_the_catalogue_has_a_drill_for_every_fault():
    assert {drill.fault.do for drill in catalogue().values()} == set(FAULTS)


def test_the_declared_options_are_those_of_a_drill_file():
    assert {option for fault in PUBLIC_FAULTS.values() for option in fault.options} == set(PublicOptions.model_fields)


@pytest.mark.parametrize("name", FAULT_NAMES)
def test_a_fault_has_the_same_name_in_python_and_in_a_file(name):
    assert name in PUBLIC_FAULTS
    assert hasattr(FaultMethods, name.replace("-", "_"))


@pytest.mark.parametrize(
    ("name", "stored"),
    [
        ("crash", "kill-held"),
        ("crash-restart", "kill"),
        ("crash-process", "kill-process"),
        ("isolate", "partition"),
        ("packet-loss", "loss"),
        ("hang", "hang"),
    ],
)
def test_reports_keep_the_names_of_earlier_releases(name, stored):
    inventory = inventory_of("cluster")
    plan = FaultPlan(do=name)
    fault = create_fault(plan, Scene(Access(inventory=inventory, credentials=Credentials.of({}))), inventory.nodes[:1])
    assert (fault.name, plan.model_dump(mode="json")["do"]) == (stored, stored)
    assert FaultPlan(do=stored) == plan


def test_a_drill_has_the_kind_of_its_fault_unless_it_names_another():
    assert (catalogue()["crash-primary"].kind, catalogue()["crash-replica"].kind) == ("crash", "replica")


def test_a_drill_with_an_unknown_fault_is_refused(tmp_path):
    file = tmp_path / "mine.yaml"
    file.write_text("{title: t, description: d, topologies: [cluster], fault: {do: explode}}")
    with pytest.raises(InvalidInput, match="there is no fault explode"):
        read(file)
