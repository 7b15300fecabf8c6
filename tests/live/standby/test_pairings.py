"""Other topologies and engines. A promotion swaps the roles, so each pair is tested in both directions."""

from concurrent.futures import ThreadPoolExecutor

import pytest

from tests.live.docker_hosts import ADDRESSES, FOUR_HOSTS
from tests.live.ledger import Load, fill, lost
from tests.live.two_sites import COMMON, HANG_SECONDS, SOURCE, ask, missing_at, promote, two_sites
from tests.waiting import wait_until
from topologies.health.observing.observation import observe_stack
from topologies.operations.converge.hand_back import sole_primary
from topologies.plan.config_files import CONFIG, SCRIPTS

pytestmark = pytest.mark.full

STANDALONE, REPLICATION = {"topology": "standalone"}, {"topology": "replication", "replicas": 1}
SENTINEL = {"topology": "sentinel", "sentinel": SOURCE["sentinel"]}
ON_HOSTS = {**SENTINEL, "hosts": {name: FOUR_HOSTS[name] for name in "acd"}}
PAIRS = {
    "valkey-9.1": (SENTINEL, SENTINEL),
    "redis-7.0": (REPLICATION, REPLICATION),
    "valkey-8.1": (STANDALONE, REPLICATION),
    "redis-8.0": (ON_HOSTS, REPLICATION),
}


def spec(shape, engine, host):
    name, version = engine.split("-")
    place = {} if "hosts" in shape else {"network": {"address": ADDRESSES[host]}}
    return {**COMMON, **shape, **place, "engine": {"name": name, "version": version}}


@pytest.mark.parametrize("engine", PAIRS)
def test_crashes_and_promotions_in_both_directions_lose_nothing(engine, tmp_path):
    source, standby = PAIRS[engine]
    with two_sites(tmp_path, spec(source, engine, "a"), spec(standby, engine, "b")) as sites:
        for old, new in ((sites.source, sites.standby), (sites.standby, sites.source)):
            ledger = fill(old.access(), f"at-{old.name}", 100)
            sites.wait_in_sync()
            sites.crash(new, "node-1")
            sites.crash(old, sole_primary(observe_stack(old.access())))
            assert observe_stack(new.access()).is_standby
            sites.wait_in_sync()
            assert missing_at(new, ledger) == []
            with Load(old.access(), f"to-{new.name}") as load:
                load.wait_for(100)
                assert promote(new)["standby"] == old.name
            assert lost(new.access(), load.ledger) == []


STALLED_ATTEMPT = """. "$0"; mkdir -p "$ANSWERS"
    look_at_self; disconnect "$own_upstream"; probe; look_at_self; choose_step - 0 0 0
    me() {
        if [ "$*" = "REPLICAOF ${step_target%:*} ${step_target#*:}" ]; then
            touch /tmp/stalled
            for _ in $(seq 600); do [ ! -e /tmp/stalled ] || sleep 0.1; done
        fi
        ask admin 127.0.0.1 "$PORT" "$@"
    }
    take_step "$step" "$step_target" "$step_evidence"; release_held_data
"""
"""One round of standby.sh that stalls between its last check and the connection, until /tmp/stalled is removed."""


@pytest.mark.parametrize("policy", ["aof", "none"])
def test_a_source_that_restarts_empty_right_after_the_last_check_destroys_no_data(policy, tmp_path):
    source, standby = ({**STANDALONE, "persistence": {"policy": name}} for name in ("none", policy))
    with two_sites(tmp_path, spec(source, "redis-8.0", "a"), spec(standby, "redis-8.0", "b")) as sites:

        def shell(*words):
            return sites.docker(sites.standby, "exec", "node-1", "sh", "-c", *words)

        ask(sites.source.access(), "node-1", "SET", "precious", "1")
        sites.wait_in_sync()
        script = f"{CONFIG}/{SCRIPTS}/standby.sh"
        shell(f"sh {script} {CONFIG}/node-1 stop")
        with ThreadPoolExecutor(1) as pool:
            attempt = pool.submit(shell, STALLED_ATTEMPT, script, f"{CONFIG}/node-1", "nothing")
            wait_until("the stall", lambda: shell("[ -e /tmp/stalled ] || echo not yet"), HANG_SECONDS)
            sites.crash(sites.source, "node-1")
            shell("rm /tmp/stalled")
            attempt.result()
        shell(f"sh {script} {CONFIG}/node-1 start")
        wait_until("the kept data", lambda: shell("grep -rqs precious /data/kept || echo none"), HANG_SECONDS)
