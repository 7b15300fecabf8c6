"""The public format of a drill file."""

import jsonschema
import pytest
import yaml

from tests.unit.observations import inventory_of
from topologies.drills.drill_file import drill_named, json_schema
from topologies.drills.faults.table import PUBLIC_FAULTS
from topologies.drills.limits import Limits
from topologies.drills.load.load_plan import Load
from topologies.drills.runner import DrillRequest, criteria_of
from topologies.errors import InvalidInput, UsageError
from topologies.paths import PROJECT_FOLDER


@pytest.fixture
def read(tmp_path):
    def read(text, name="My drill.yaml"):
        (tmp_path / name).write_text(text)
        return drill_named(str(tmp_path / name))

    return read


@pytest.mark.parametrize("name", PUBLIC_FAULTS)
def test_one_line_is_a_drill_that_fits_a_default_cluster(read, name):
    drill = read(f"fault: {{do: {name}}}")
    assert drill.name == "my-drill"
    assert drill.misfit(inventory_of("cluster")) is None


def test_a_file_that_stops_nodes_waits_as_after_a_crash(read):
    assert read("fault: {do: stop}").kind == "crash"


def test_only_the_limits_of_the_file_are_objectives(read, tmp_path):
    drill = read("fault: {do: crash}\nmax_loss_seconds: 0")
    stack = inventory_of("cluster", objectives={"unavailable": {"crash": 30}})
    objectives = criteria_of(DrillRequest(drill, tmp_path), Load(), stack).objectives
    assert (objectives.unavailable, objectives.lost) == ({"crash": "any"}, {"crash": 0})
    assert (objectives.redundancy, objectives.two_primaries, objectives.others_unavailable) == (None, None, None)


@pytest.mark.parametrize(
    ("text", "start"),
    [
        ("title: x\n", "line 1: fault "),
        ("title: x\nfault:\n  target: primary\n", "line 2: fault.do "),
        ("title: x\nfault: crash\n", "line 2: fault "),
        ("fault:\n  do: explode\n", "line 2: fault.do "),
        ("fault:\n  do: kill-held\n", "line 2: fault.do "),
        ("fault:\n  do: lose-data\n", "line 2: fault.do "),
        ("fault:\n  do: crash\n  target: leader\n", "line 3: fault.target "),
        ("fault:\n  do: switchover\n  target: all\n", "line 3: fault.target "),
        ("fault:\n  do: crash\n  kilobits: 64\n", "line 3: fault.kilobits "),
        ("fault:\n  do: isolate\n  clients_inside: true\n", "line 3: fault.clients_inside "),
        ("fault: {do: crash}\n\nhold_secnds: 3\n", "line 3: hold_secnds "),
        ("fault: {do: crash}\nhold_seconds: soon\n", "line 2: hold_seconds "),
        ("fault: {do: slow-link, kilobits: 64s}\n", "line 1: fault.kilobits "),
        ("fault: {do: flapping, times: '2.5'}\n", "line 1: fault.times "),
        ("fault: {do: crash}\nmax_loss_seconds: '-1'\n", "line 2: max_loss_seconds "),
        ("fault: {do: crash}\nmax_loss_seconds: -1\n", "line 2: max_loss_seconds "),
        ("fault: {do: crash}\nmax_loss_seconds: .nan\n", "line 2: max_loss_seconds "),
        ("fault: {do: crash}\nmax_loss_seconds: true\n", "line 2: max_loss_seconds "),
        ("fault: {do: crash}\nobjectives: {}\n", "line 2: objectives "),
        ("fault: {do: crash}\nfault: {do: hang}\n", "line 1: fault "),
    ],
)
def test_a_mistake_is_named_with_its_line(read, text, start):
    with pytest.raises(InvalidInput) as refusal:
        read(text)
    (problem,) = refusal.value.problems
    assert problem.startswith(start)


def test_numbers_may_be_quoted_and_times_may_have_a_unit_as_in_a_spec(read):
    drill = read("title: '7'\nfault: {do: slow-link, kilobits: '64'}\nhold_seconds: 2m\nmax_loss_seconds: '0'")
    assert (drill.title, drill.fault.kilobits, drill.hold_seconds) == ("7", 64, 120)
    assert drill.limits == Limits(max_downtime_seconds=None, max_loss_seconds=0)
    assert read("fault: {do: packet-loss, share: '0.25'}").fault.share == 0.25


@pytest.mark.parametrize("text", ["", "- crash", "fault: {do: crash"])
def test_what_is_no_mapping_is_refused(read, text):
    with pytest.raises(InvalidInput):
        read(text)


def test_a_name_is_a_file_only_if_it_looks_like_one():
    assert drill_named("crash-primary").limits is None
    with pytest.raises(UsageError):
        drill_named("mine")
    with pytest.raises(InvalidInput):
        drill_named("missing.yml")


def test_the_shipped_file_passes_the_schema_and_the_reader():
    file = PROJECT_FOLDER / "examples" / "drills" / "slow-replica.yaml"
    jsonschema.validate(yaml.safe_load(file.read_text()), json_schema())
    assert drill_named(file).fault.kilobits == 64
    with pytest.raises(jsonschema.ValidationError):
        jsonschema.validate({"fault": {"do": "explode"}}, json_schema())


def test_the_guide_names_every_field():
    guide = (PROJECT_FOLDER / "docs" / "guide" / "own-drills.md").read_text()
    assert [name for name in json_schema()["properties"] if f"`{name}`" not in guide] == []
