"""`repair` brings misplaced time series home with their compaction rules."""

import io

import pytest
from redis.crc import key_slot

from tests.live.harness import engine
from tests.live.movers import look
from tests.live.real_modules import FOLDER, modules_image
from topologies.servers.node_connections import Fleet
from topologies.servers.slot_keys import BATCH_KEYS

pytestmark = pytest.mark.full
OWNER, HOLDER = "node-1-1", "node-2-1"
SLOT = key_slot(b"{b}")
RENAMED = "/opt/series.so"
"""Under this name, the module does not get the argument that puts rules into DUMP, as on a node of release 0.5."""


@pytest.fixture(scope="module")
def image():
    recipe = f"FROM {modules_image()}\nUSER root\nRUN cp {FOLDER}/redistimeseries.so {RENAMED}\nUSER redis\n"
    name = "t-renamed-series:1"
    engine().images.build(fileobj=io.BytesIO(recipe.encode()), tag=name, rm=True, network_mode="none")
    yield name
    engine().images.remove(name, force=True)


@pytest.mark.parametrize("module", [RENAMED, f"{FOLDER}/redistimeseries.so"], ids=["without rules in DUMP", "with them"])
def test_misplaced_series_keep_their_rules_and_open_buckets(image, start, module):
    """The slot has more keys than one MIGRATE takes, so that the ends of some rules are in different batches."""
    stack = start({"topology": "cluster", "replicas": 0, "engine": {"image": image, "modules": [module]}})
    access = stack.access()
    pairs = [(f"{{b}}raw:{number}", f"{{b}}sum:{number}") for number in range(BATCH_KEYS)]
    with Fleet(access) as fleet:
        holder, owner = fleet.links[HOLDER], fleet.links[OWNER]
        holder.ask("CLUSTER", "SETSLOT", SLOT, "IMPORTING", look(access).node_id(OWNER))
        for raw, total in pairs:
            for command in (
                ("TS.CREATE", raw),
                ("TS.CREATE", total),
                ("TS.CREATERULE", raw, total, "AGGREGATION", "sum", 10),
                ("TS.MADD", raw, 1, 1, raw, 11, 2, raw, 12, 3),
            ):
                holder.ask("ASKING")
                holder.ask(*command)
        holder.ask("CLUSTER", "SETSLOT", SLOT, "STABLE")
        recreated, its_total = pairs.pop()
        owner.ask("TS.ADD", recreated, 31, 7)  # as an application does that no longer finds its series

        repaired = stack.script("repair").ok()

        for raw, total in pairs:
            owner.ask("TS.ADD", raw, 21, 4)
            assert [(time, float(value)) for time, value in owner.ask("TS.RANGE", total, "-", "+")] == [(0, 1), (10, 5)], total
        assert [time for time, _ in owner.ask("TS.RANGE", recreated, "-", "+")] == [31]
        owner.ask("TS.MADD", recreated, 41, 8, recreated, 51, 9)
        assert [time for time, _ in owner.ask("TS.RANGE", its_total, "-", "+")] == [0, 40]
        assert holder.ask("CLUSTER", "COUNTKEYSINSLOT", SLOT) == 0
    repaired.says(f"{2 * len(pairs) + 1:,} keys moved", " 1 copies")
