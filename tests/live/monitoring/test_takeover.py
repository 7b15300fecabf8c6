"""The monitoring container of release 0.2 is replaced, and nothing that it knew is lost."""

import time
from pathlib import Path

import pytest

from tests.live.harness import build_image, engine, throw_away_stack
from tests.live.monitored import SCRAPE_SECONDS, SMALL, command, firing, missing_nodes, query
from tests.live.receivers import WebServer, bridge_address, serving
from tests.live.releases import check_out, up_with
from tests.live.stack.test_release_upgrade import RELEASES, lasting_objects
from tests.waiting import wait_until
from topologies.monitoring import image

pytestmark = [pytest.mark.full, pytest.mark.may_skip]


def networking() -> str:
    return str(engine().containers.get(image.CONTAINER).attrs["HostConfig"]["NetworkMode"])


def test_stacks_measurements_and_receivers_of_an_earlier_release_stay(tmp_path: Path, pytestconfig: pytest.Config) -> None:
    if engine().containers.list(all=True, filters={"label": image.LABEL}):
        pytest.skip("another stack is monitored")
    build_image("monitoring")
    (tmp_path / "release").mkdir()
    release = check_out(RELEASES["0.2"], tmp_path / "release")
    spec = {**SMALL, "topology": "standalone"}
    with (
        serving(WebServer(bridge_address())) as receiver,
        throw_away_stack("old", {**spec, "monitoring": {"webhook": receiver.url}}, tmp_path, pytestconfig) as old,
    ):
        up_with(release, old)
        wait_until("its metrics", lambda: missing_nodes(old), SCRAPE_SECONDS, 1)
        measured, before = time.time(), lasting_objects(old.name)
        assert networking() == "host"
        old.script("status").says("earlier release")

        with throw_away_stack("new", spec, tmp_path, pytestconfig) as new:
            new.up().ok()
            assert networking() == "bridge"
            assert query(f'redis_up{{stack="{old.name}"}} @ {measured}')
            fresh = f'timestamp(redis_up{{stack="{old.name}"}} == 1) and timestamp(redis_up) > {time.time()}'
            wait_until("new metrics of the old stack", lambda: "" if query(fresh) else "none", SCRAPE_SECONDS, 1)
            command(old, "alerts", "test").ok().says("webhook: arrived")

        old.up().ok()
        assert lasting_objects(old.name) == before
        assert not missing_nodes(old)
        assert not firing(old.name)
