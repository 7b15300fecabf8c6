import pytest

from topologies.health.observing.key_counts import least_missing
from topologies.servers.replies import server_info


def sample(offset, keys, link="up", history="ours"):
    lines = ["redis_version:8.8.0", "role:slave", "master_host:10.0.0.1", "master_port:6379", f"master_link_status:{link}"]
    lines += [f"master_replid:{history}", f"slave_repl_offset:{offset}", f"master_repl_offset:{offset}", f"db3:keys={keys}"]
    return server_info("\n".join(lines))


@pytest.mark.parametrize(
    ("replica", "missing"),
    [
        pytest.param(sample(5000, 100), 0, id="equal"),
        pytest.param(sample(5000, 99), 1, id="one key less at the same offset"),
        pytest.param(sample(5000, 120), 0, id="more keys"),
        pytest.param(sample(3800, 0), 0, id="one MSET can explain it"),
        pytest.param(sample(4400, 0), 50, id="too few bytes for so many keys"),
        pytest.param(sample(5020, 0), 0, id="a later FLUSHALL can explain it"),
        pytest.param(sample(5000, 0, link="down"), 0, id="it is copying"),
        pytest.param(sample(5000, 0, history="other"), 0, id="offsets of two histories"),
    ],
)
def test_a_replica_lacks_the_keys_that_its_lag_cannot_explain(replica, missing):
    assert least_missing(sample(5000, 100), replica) == missing
