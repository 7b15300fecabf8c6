"""Images that this project never ran: stand-ins that wrap a tested server, and refuse what a newer server might refuse."""

import contextlib
import io
import json

import pytest
from docker.errors import ContainerError

from tests.live.following import follow
from tests.live.harness import build_image, deployed_stack, engine
from tests.live.ledger import fill, lost, wait_until_durable
from tests.live.outages import SETTLE_SECONDS, SPECS, Outages
from tests.waiting import wait_until
from topologies.docker.images import module_commands
from topologies.errors import ExitCode
from topologies.health.observing.interpretation import NotAsWritten
from topologies.plan.addresses import addressing
from topologies.plan.nodes import make_plan
from topologies.provision.preflight.parameter_trial import try_plan
from topologies.remedies import Remedy
from topologies.spec.fields.stack import Spec

PROTECTS_ITS_BUS = """
is_open=''
for word; do
    shift
    case $is_open/$word in
        /--cluster-bus-port-protected-mode) is_open=value ;;
        value/*) is_open=$word ;;
        *) set -- "$@" "$word" ;;
    esac
done
in_cluster='cluster-enabled "?yes|^cluster-announce-bus-port'
has_tls() { sed -n 's/^include //p' -- "$1" 2>/dev/null | xargs -r cat | grep -qx 'tls-cluster yes'; }
if [ "$is_open" != no ] && ! has_tls "$1" && { echo "$*"; cat -- "$1" 2>/dev/null; } | grep -qE "$in_cluster"; then
    echo "the bus is not authenticated"; exit 1
fi
"""
"""As Redis 8.12 does. The server that it wraps rejects the option, as all older ones do."""
REJECTS_A_NODE_LINE = "! grep -qs -- '^proc-title-template' \"$1\" || { echo 'Bad directive proc-title-template'; exit 1; }"
HAS_NO_TLS = (
    "! sed -n 's/^include //p' -- \"$1\" 2>/dev/null | xargs -r cat | grep -q ^tls- || { echo 'Bad directive tls-port'; exit 1; }"
)
HAS_NO_SENTINEL = "[ \"${2:-}\" != --sentinel ] || { echo 'no such mode'; exit 1; }"
IGNORES_HELLOS = '[ "${2:-}" != --sentinel ] || set -- "$@" --rename-command PUBLISH HELLO-OF-TEST'
"""A sentinel then believes only the hellos that it reads on the data nodes. Valkey 9.1.5 believes fewer than 9.1.2."""


@contextlib.contextmanager
def stand_in(name, check, base="redis-8.8"):
    build_image(base)
    program = f"{base.partition('-')[0]}-server"
    script = f'#!/bin/sh\n{check}\nexec /opt/{program} "$@"\n'.encode().hex()
    dockerfile = f"""
        FROM redis-topologies/node:{base}
        USER root
        RUN server=$(command -v {program}) && cp -L "$server" /opt/{program} && rm "$server" && \\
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
    try:
        try_plan(engine(), make_plan(spec, "t-trial", addressing(7)))
    except NotAsWritten as refusal:
        return str(refusal)
    return None


@pytest.mark.parametrize(
    ("topology", "tls"), [("standalone", "off"), ("sentinel", "required"), ("cluster", "required"), ("cluster", "off")]
)
def test_a_tested_image_passes_the_trial(topology, tls):
    build_image("redis-8.8")
    assert trial_of("redis-topologies/node:redis-8.8", topology=topology, tls=tls) is None


def test_the_trial_starts_a_sentinel_too():
    with stand_in("no-sentinel", HAS_NO_SENTINEL) as image:
        assert trial_of(image, topology="replication") is None
        assert "does not start as a sentinel: no such mode" in trial_of(image, topology="sentinel")


def test_a_server_without_tls_is_refused_for_a_cluster():
    with stand_in("no-tls", HAS_NO_TLS) as image:
        assert trial_of(image, topology="replication") is None
        assert "Bad directive tls-port" in trial_of(image, topology="cluster")


def test_the_commands_of_modules_are_read_from_a_server_that_protects_its_bus(monkeypatch, tmp_path):
    monkeypatch.setattr(module_commands, "cache_folder", lambda: tmp_path)
    with stand_in("protecting-modules", PROTECTS_ITS_BUS) as image:
        with pytest.raises(ContainerError):
            engine().containers.run(image, "timeout 30 redis-server --cluster-enabled yes", network_mode="none", remove=True)
        module_commands.read_uncategorised(engine(), image, [], is_cluster=True, report=pytest.fail)
    (answer,) = (tmp_path / "image-facts").iterdir()
    assert "cluster" in {command[0] for command in json.loads(answer.read_bytes())}


def test_status_names_the_way_out_when_sentinels_ignore_our_hellos(tmp_path, pytestconfig):
    with stand_in("ignoring", IGNORES_HELLOS, "valkey-9.1") as image:
        spec = SPECS["sentinel"] | {"replicas": 1, "engine": {"name": "valkey", "version": "9.1", "image": image}}
        with deployed_stack("hellos", spec, tmp_path, pytestconfig) as stack:
            outages = Outages(stack)
            written = fill(outages.access, "before")
            wait_until_durable(outages.access)

            def status_with(text):
                wait_until(text, lambda: "" if text in stack.script("status").text else "not reported", SETTLE_SECONDS, 1)
                return stack.script("status").failed(ExitCode.MISSED)

            outages.kill("node-1")
            outages.await_node("node-2", lambda node: node.is_primary)
            outages.start("node-1")
            outages.await_node("node-1", lambda node: node.replication and node.replication.link_up)
            follow(Remedy.UP, status_with("still counts votes"), stack.env).ok()
            stack.script("status").ok()

            own = outages.inventory.node("sentinel-1")
            hello_of_predecessor = f"{own.address},{own.port},{'a' * 40},0,main,127.0.0.1,1,0"
            outages.ask(own.name, "HELLO-OF-TEST", "__sentinel__:hello", hello_of_predecessor)
            follow(Remedy.UP, status_with("sees 3 of 2 other sentinels"), stack.env).ok()
            stack.script("status").ok()
            assert outages.primaries() == ["node-2"]
            assert lost(outages.access, written) == []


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
