"""A host whose firewall drops every outgoing packet: a second Docker engine in a network namespace that leads nowhere."""

import os
import re
import shlex
import subprocess
from dataclasses import replace

import pytest

from tests.live.harness import build_image, engine
from tests.live.new_user import give_to_user, new_user, wheel_of
from tests.live.other_engine import company_engine
from topologies.errors import ExitCode

pytestmark = pytest.mark.full
BUILT, OFFICIAL = "redis-topologies/node:redis-8.8", "redis:8.8"
DROP_EVERYTHING = ("link add void type veth peer name void-end", "link set void-end up", "link set void up arp off",
                   "address add 192.0.2.1/24 dev void", "route add default dev void")  # fmt: skip


def test_up_names_a_way_that_works_without_the_internet(installation):
    build_image("redis-8.8")
    user, source = new_user(installation, wheel_of(installation)), engine()
    (user.folder / "shop.yaml").write_text("topology: standalone\n")
    with company_engine(()) as client:  # this thread and its children are in the namespace
        for command in DROP_EVERYTHING:
            subprocess.run(["ip", *command.split()], check=True)
        user = replace(user, env={**user.env, "DOCKER_HOST": os.environ["DOCKER_HOST"]})
        refusal = user.attempt("redis-topologies", "up", "shop.yaml")
        assert refusal.returncode == ExitCode.UNREACHABLE, refusal
        assert "later" not in refusal.stderr and f"docker pull {OFFICIAL} && docker save" in refusal.stderr

        load = shlex.split(re.search(r"`(docker load [^`]+)`", refusal.stderr)[1])
        with (user.folder / load[-1]).open("wb") as file:
            file.writelines(source.api.get_image(BUILT))
        give_to_user(user.folder)
        user.run(*load)
        client.api.tag(BUILT, *OFFICIAL.split(":"))  # the built image stands in for the official one
        user.run("redis-topologies", "up", "shop.yaml")
        assert client.containers.get("redis-shop-node-1").image.id == client.images.get(OFFICIAL).id
