"""`drill against` gives the verdict and the figures that a second writer finds with its own count."""

import json
import math
import os
import sys
from collections.abc import Callable
from dataclasses import dataclass
from functools import partial

import pytest

from tests.drills.calibration.setups import DURABLE, behind_envoy, haproxy, one_server, sentinel
from tests.drills.calibration.witness import Witness
from tests.live.harness import run
from tests.live.loopback import LOOPBACK

EXIT_CODES = {"met": 0, "missed": 10, "unknown": 20}
FREEZES = "for n in $(seq 12); do {freeze}; sleep 0.4; {thaw}; sleep 0.1; done"
OLDER_SNAPSHOT = "{cli} save; sleep 3; {kill}; sleep 0.3; {start}"
EVICTION = "{cli} config set maxmemory 1; sleep 0.5; {cli} config set maxmemory 50mb"
PROMOTE = "{kill}; {replica} replicaof no one"
RETURN = "{start}; (sleep 10; {cli} shutdown nosave) &"
cache = partial(one_server, "maxmemory 50mb", "maxmemory-policy allkeys-lru")
durable_server = partial(one_server, *DURABLE)


@dataclass(frozen=True)
class Case:
    setup: Callable
    inject: str
    result: str
    max_downtime: float | None = None
    max_loss: float | None = None
    heal: str = "true"
    login: str = ""
    timeout: float = 2
    options: tuple[str, ...] = ()
    says: str = ""


CASES = {
    "a replica copies an empty primary": Case(sentinel, "{kill}; sleep 0.3; {start}", "missed", max_loss=5, timeout=15),
    "a replaced primary goes on": Case(sentinel, "{sentinel} sentinel failover main", "met", max_loss=15, timeout=30),
    "a replaced primary goes on, without INFO": Case(
        sentinel, "{sentinel} sentinel failover main", "missed", max_loss=5, login="shop@", timeout=30
    ),
    "a failover in time": Case(sentinel, "{kill}", "met", max_downtime=8, max_loss=1, heal="{start}", timeout=30),
    "a failover that is too slow": Case(sentinel, "{kill}", "missed", max_downtime=1, heal="{start}", timeout=30),
    "all keys are deleted": Case(one_server, "{cli} flushall", "missed", max_loss=3, says="keys before"),
    "all keys are deleted, without INFO": Case(
        one_server, "{cli} flushall", "unknown", max_loss=3, login="shop@", says="does not show whether it evicts"
    ),
    "all keys are evicted": Case(cache, EVICTION, "unknown", max_loss=0, says="has evicted keys"),
    "a hiccup before the real fault": Case(
        one_server, "({freeze}; sleep 0.7; {thaw}; sleep 7; {kill}; sleep 0.3; {start}) &", "missed", max_loss=0, timeout=30
    ),
    "a second fault while the drill watches": Case(
        durable_server, "{kill}; sleep 0.3; {start}; (sleep 6; {cli} flushall) &", "missed", max_loss=0, options=("--watch", "8")
    ),
    "short stalls above the limit": Case(one_server, FREEZES, "missed", max_downtime=2),
    "short stalls within the limit": Case(one_server, FREEZES, "met", max_downtime=8, says="No primary was seen to change"),
    "an older snapshot above the limit": Case(one_server, OLDER_SNAPSHOT, "missed", max_loss=1),
    "an older snapshot within the limit": Case(one_server, OLDER_SNAPSHOT, "met", max_loss=5, says="5 s allowed"),
    "only the heal brings writes back": Case(durable_server, "{kill}", "met", max_loss=0, heal="{start}", says="No failover"),
    "one shard behind Envoy is down too long": Case(
        partial(behind_envoy, "1.36"), "{kill}; sleep 8; {start}", "missed", max_downtime=5
    ),
    "one shard behind Envoy is frozen too long": Case(
        partial(behind_envoy, "1.40"), "{freeze}; sleep 6; {thaw}", "missed", max_downtime=3
    ),
    "one shard behind Envoy is back in time": Case(
        partial(behind_envoy, "1.40"), "{kill}; sleep 2; {start}", "met", max_downtime=5, max_loss=0
    ),
    "one shard behind Envoy is emptied": Case(partial(behind_envoy, "1.40"), "{cli} flushall", "missed", max_loss=3),
    "Envoy gives up on writes that are done": Case(
        partial(behind_envoy, "1.36", op_timeout=0.2), "{freeze}; sleep 1; {thaw}", "met", max_loss=0
    ),
    "HAProxy follows a promotion": Case(haproxy, PROMOTE, "met", max_downtime=5, max_loss=1),
    "HAProxy prefers a former primary for a while, without INFO": Case(
        haproxy, "{cli} save; " + PROMOTE, "met", max_loss=1, heal=RETURN, login="shop@", timeout=20, options=("--watch", "4")
    ),
    "HAProxy has two primaries after the heal": Case(
        haproxy, PROMOTE, "missed", max_loss=1, heal="{start}", says="Keys of the drill may be left"
    ),
}


def drill(case, setup, folder):
    limits = {"--max-downtime": case.max_downtime, "--max-loss": case.max_loss, "--timeout": case.timeout}
    options = [f"{name}={value}" for name, value in limits.items() if value is not None]
    options += ["--inject", case.inject.format(**setup.words), "--heal", case.heal.format(**setup.words), *case.options]
    command = [sys.executable, "-m", "topologies.commands", "drill", "against", f"redis://{case.login}{LOOPBACK}:{setup.port}"]
    environment = {**os.environ, **({"REDIS_SOURCE_PASSWORD": "any-password"} if case.login else {})}
    return run([*command, *options, "--clients=32", "--json", f"--report={folder}"], environment, 200)


def is_above(value, limit):
    return limit is not None and value > limit


@pytest.mark.release
@pytest.mark.parametrize("case", CASES.values(), ids=CASES)
def test_the_drill_agrees_with_a_witness(case, tmp_path):
    with case.setup() as setup:
        with Witness(setup.find_primary, setup.keys) as witness:
            done = drill(case, setup, tmp_path)
        downtime = witness.downtime()
        loss = witness.loss()
    print(f"witness: {downtime:.2f} s of downtime, {loss:.2f} s of data loss\n{done.text}")
    is_broken = is_above(downtime, case.max_downtime) or is_above(loss, case.max_loss)
    assert is_broken is (case.result != "met"), "the fault has not done what this case is about"

    found = json.loads(done.output)
    assert (found["result"], done.code) == (case.result, EXIT_CODES[case.result]), found["summary"]
    assert case.says in done.output
    assert found["figures"]["writes refused"]["most"] == pytest.approx(downtime, rel=0.2, abs=0.7)
    if loss < math.inf:
        assert found["figures"]["data loss"]["most"] == pytest.approx(loss, rel=0.2, abs=0.7)
