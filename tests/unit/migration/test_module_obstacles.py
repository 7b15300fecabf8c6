"""What `migrate plan` expects of the modules of a stack that is not deployed yet."""

import pytest

from topologies.migration.fitting_spec import fitting_spec
from topologies.migration.module_obstacles import TargetModules, other_settings
from topologies.migration.source_facts import SourceFacts
from topologies.spec.fields.engine import EngineSpec
from topologies.spec.load import parse_spec
from topologies.spec.modules.time_series import takes_own_time

POLICY = ["COMPACTION_POLICY", "max:1M:1h;min:1m:1h"]
REDIS_STACK = SourceFacts(
    "standalone", "redis", "7.4.0", module_versions={"ReJSON": 20803, "timeseries": 11202, "redisgears_2": 20020},
    module_arguments={"ReJSON": [], "timeseries": [*POLICY, "OSS_GLOBAL_PASSWORD", "secret"]},
)  # fmt: skip


def declared(**fields):
    return TargetModules.declared(EngineSpec(**{"version": "8.8", **fields}), is_cluster=False)


@pytest.mark.parametrize(
    ("engine", "held"),
    [
        ({}, {b"ReJSON-RL", b"TSDB-TYPE"}),
        ({"version": "7.4"}, set()),
        ({"modules": "none"}, set()),
        ({"modules": ["json", "/opt/graph.so"]}, {b"ReJSON-RL", b"graphdata"}),
    ],
)
def test_the_types_of_keys_decide_and_not_the_names_of_modules(engine, held):
    assert set(filter(declared(**engine).can_hold, (b"ReJSON-RL", b"TSDB-TYPE", b"graphdata"))) == held


def test_the_proposed_spec_has_the_settings_of_the_source_and_not_its_password():
    assert [module.short_name for module in other_settings(REDIS_STACK, declared())] == ["timeseries"]
    engine = parse_spec(fitting_spec(REDIS_STACK).text).spec.engine
    assert engine.modules == ("all", " ".join(("timeseries", *POLICY)))
    assert not list(other_settings(REDIS_STACK, declared(modules=list(engine.modules))))


@pytest.mark.parametrize(
    ("command", "expected"),
    [
        (b"TS.INCRBY a 1", True),
        (b"ts.decrby a 1 TIMESTAMP *", True),
        (b"TS.INCRBY a 1 timestamp 5", False),
        (b"TS.ADD a 5 1", False),
    ],
)
def test_a_counter_without_a_time_is_not_repeated_on_the_target(command, expected):
    assert takes_own_time(command.split()) is expected
