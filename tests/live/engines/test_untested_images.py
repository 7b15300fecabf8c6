"""Images that this project never ran: stand-ins that wrap Redis 8.8, and refuse what a newer server might refuse."""

import contextlib
import io

import pytest

from tests.live.harness import build_image, deployed_stack, engine
from tests.live.ledger import fill, lost
from topologies.plan.addresses import addressing
from topologies.plan.nodes import make_plan
from topologies.provision.preflight.parameter_trial import refusal
from topologies.spec.fields.stack import Spec

PROTECTS_ITS_BUS = """
if grep -qs -- '^cluster-announce-bus-port' "$1"; then
    [ "$2 $3" = "--cluster-bus-port-protected-mode no" ] || { echo "the bus is not authenticated"; exit 1; }
    file=$1; shift 3; set -- "$file" "$@"
fi
"""
"""As Redis 8.12 does. The server that it wraps rejects the option, as all older ones do."""
REJECTS_A_NODE_LINE = "! grep -qs -- '^proc-title-template' \"$1\" || { echo 'Bad directive proc-title-template'; exit 1; }"
HAS_NO_SENTINEL = "[ \"${2:-}\" != --sentinel ] || { echo 'no such mode'; exit 1; }"


@contextlib.contextmanager
def stand_in(name, check):
    build_image("redis-8.8")
    script = f'#!/bin/sh\n{check}\nexec /opt/redis-server "$@"\n'.encode().hex()
    dockerfile = f"""
        FROM redis-topologies/node:redis-8.8
        USER root
        RUN server=$(command -v redis-server) && cp -L "$server" /opt/redis-server && rm "$server" && \\
            perl -e 'print pack "H*", "{script}"' > "$server" && chmod 755 "$server"
    """
    tag = f"t-untested/{name}:1"
    engine().images.build(fileobj=io.BytesIO(dockerfile.encode()), tag=tag, rm=True, network_mode="none")
    try:
        yield tag
    finally:
        engine().images.remove(tag, force=True)


def trial_of(image, **fields):
    spec = Spec.model_validate({"engine": {"image": image, "version": "8.8"}, **fields})
    return refusal(engine(), make_plan(spec, "t-trial", addressing(7)))


@pytest.mark.parametrize("tls", ["off", "required"])
@pytest.mark.parametrize("topology", ["standalone", "sentinel", "cluster"])
def test_a_tested_image_passes_the_trial(topology, tls):
    build_image("redis-8.8")
    assert trial_of("redis-topologies/node:redis-8.8", topology=topology, tls=tls) is None


def test_the_trial_starts_a_sentinel_too():
    with stand_in("no-sentinel", HAS_NO_SENTINEL) as image:
        assert trial_of(image, topology="replication") is None
        assert "does not start as a sentinel: no such mode" in trial_of(image, topology="sentinel")


def test_a_cluster_moves_to_a_server_that_protects_its_bus_but_not_to_one_that_would_not_start(tmp_path, pytestconfig):
    spec = {"topology": "cluster", "engine": {"version": "8.8"}, "memory": {"maxmemory": "64mb"}}
    with (
        stand_in("rejecting", REJECTS_A_NODE_LINE) as rejecting,
        stand_in("protecting", PROTECTS_ITS_BUS) as protecting,
        deployed_stack("untested", spec, tmp_path, pytestconfig) as stack,
    ):
        written, before = fill(stack.access(), "before"), {container.id for container in stack.containers()}
        stack.configure(**{"engine.image": rejecting})
        stack.script("up", "--yes").failed(65).says("Bad directive proc-title-template")
        assert {container.id for container in stack.containers()} == before

        stack.configure(**{"engine.image": protecting})
        stack.script("up", "--yes").ok()
        assert stack.container("node-1-1").attrs["Config"]["Image"] in (protecting, engine().images.get(protecting).id)
        stack.script("status").ok()
        assert lost(stack.access(), written) == []
