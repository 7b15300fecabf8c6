"""Under pytest-xdist each worker has its own sandbox, and every test finds it empty."""

import os
import sys

from tests.live.harness import counts_of, run

TESTS = """
import pytest, redis

@pytest.mark.parametrize("number", range(20))
def test_alone(redis_sandbox, number, worker_id):
    client = redis.Redis.from_url(redis_sandbox.url)
    assert [client.incr("visits") for _ in range(50)] == list(range(1, 51))
    open(f"{__file__}.{worker_id}.{redis_sandbox.name}", "w").close()
"""


def test_workers_reuse_their_own_sandbox_and_never_see_each_others_keys(tmp_path):
    (tmp_path / "test_shop.py").write_text(TESTS)
    options = ["-n", "2", "-p", "topologies.testing.pytest_plugin", f"--junitxml={tmp_path}/report.xml", f"--rootdir={tmp_path}"]
    run([sys.executable, "-m", "pytest", str(tmp_path), *options], os.environ).ok()
    assert counts_of(tmp_path / "report.xml").passed == 20
    workers, sandboxes = zip(*(file.name.split(".")[2:] for file in tmp_path.glob("test_shop.py.*")), strict=True)
    assert sorted(workers) == ["gw0", "gw1"]
    assert len(set(sandboxes)) == 2
