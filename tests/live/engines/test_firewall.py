"""A host whose firewall drops every outgoing packet: a second Docker engine in a network namespace that leads nowhere."""

import re
import shlex
import subprocess

import pytest

from tests.live.harness import build_image, engine, throw_away_stack
from tests.live.other_engine import company_engine
from topologies.errors import ExitCode

pytestmark = pytest.mark.full
BUILT, OFFICIAL = "redis-topologies/node:redis-8.8", "redis:8.8"
DROP_EVERYTHING = ("link add void type veth peer name void-end", "link set void-end up", "link set void up arp off",
                   "address add 192.0.2.1/24 dev void", "route add default dev void")  # fmt: skip


def test_up_names_a_way_that_works_without_the_internet(tmp_path, pytestconfig, monkeypatch):
    monkeypatch.delenv("REDIS_TOPOLOGIES_BUILD_IMAGES", raising=False)
    monkeypatch.delenv("REDIS_TOPOLOGIES_DEFAULT_ENGINES", raising=False)
    build_image("redis-8.8")
    with (tmp_path / "image.tar").open("wb") as file:
        file.writelines(engine().api.get_image(BUILT))
    with company_engine(()) as client:  # this thread and its children are in the namespace
        for command in DROP_EVERYTHING:
            subprocess.run(["ip", *command.split()], check=True)
        with throw_away_stack("firewall", {"topology": "standalone"}, tmp_path, pytestconfig) as stack:
            refusal = stack.script("up", seconds=600).failed(ExitCode.UNREACHABLE)
            assert "later" not in refusal.errors and f"docker pull {OFFICIAL} && docker save" in refusal.errors

            load = shlex.split(re.search(r"`(docker load [^`]+)`", refusal.errors)[1])
            (tmp_path / "image.tar").rename(tmp_path / load[-1])
            subprocess.run(load, cwd=tmp_path, check=True)
            client.api.tag(BUILT, *OFFICIAL.split(":"))  # the built image stands in for the official one
            stack.script("up").ok()
            assert stack.access().inventory.engine.image == OFFICIAL
