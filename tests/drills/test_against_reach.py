"""Where a stock client connects and writes, `drill against` runs, or names the one thing that is missing."""

import json
import os
import sys
from contextlib import ExitStack

import pytest

from tests.live.envoy import VERSIONS, envoy
from tests.live.harness import run
from tests.live.loopback import LOOPBACK, redis_program, redis_server


def against(url, report, inject, *options, **env):
    words = [url, "--inject", inject, "--report", str(report), "--json", "--rate", "100", "--clients", "2", *options]
    return run([sys.executable, "-m", "topologies.commands", "drill", "against", *words], {**os.environ, **env}, 200)


def pause_of(*ports, options=""):
    """A fault that stops writes for a second."""
    return "; ".join(f"{redis_program('redis-cli')} {options} -p {port} client pause 1000 write" for port in ports)


def assert_measured(result):
    figures = json.loads(result.ok().output)["figures"]
    assert figures["writes refused"]["most"] > 0
    assert figures["lost"]["most"] == 0


@pytest.mark.release
@pytest.mark.parametrize("version", VERSIONS)
def test_servers_behind_envoy_are_drilled(version, tmp_path):
    with ExitStack() as running:
        ports = [running.enter_context(redis_server()) for _ in range(2)]
        proxy = running.enter_context(envoy(version, ports))
        assert_measured(against(f"redis://{LOOPBACK}:{proxy}", tmp_path, pause_of(*ports)))
