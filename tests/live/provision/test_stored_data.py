"""A temporary server measures the files of a node that does not run, in each form and with each engine."""

import secrets

import pytest

from tests.live.harness import build_image, engine
from topologies.docker.engine.engine_state import EngineState, FoundVolume
from topologies.plan.addresses import addressing_of
from topologies.plan.nodes import make_plan
from topologies.provision.preflight.stored_data import problems
from topologies.spec.fields.stack import Spec

WRITE = """
cd /data; cli=$(command -v redis-cli || command -v valkey-cli)
"$(command -v redis-server || command -v valkey-server)" --appendonly "$0" --save '' &
until [ "$("$cli" PING)" = PONG ]; do sleep 0.1; done
"$cli" EVAL "for i = 1, 20000 do redis.call('SET', 'k' .. i, string.rep('x', 1000)) end" 0
[ "$0" = yes ] || "$cli" SAVE
printf 'appendonly %s\\nmaxmemory 256mb\\n' "$0" > server.conf
"""


@pytest.mark.parametrize(
    ("name", "version", "topology", "append_only"),
    [
        ("redis", "8.0", "cluster", "yes"),
        ("redis", "8.0", "standalone", "no"),
        pytest.param("redis", "7.0", "sentinel", "yes", marks=pytest.mark.full),
        pytest.param("valkey", "9.1", "cluster", "yes", marks=pytest.mark.full),
    ],
)
def test_a_lower_limit_is_refused_only_when_the_data_exceeds_it(name, version, topology, append_only):
    build_image(f"{name}-{version}")
    stack, client = f"t-stored-{secrets.token_hex(2)}", engine()

    def plan_with(maxmemory):
        fields = {"topology": topology, "engine": {"name": name, "version": version}, "memory": {"maxmemory": maxmemory}}
        spec = Spec.model_validate(fields)
        return make_plan(spec, stack, addressing_of(spec, 1))

    small, enough = plan_with("16mb"), plan_with("96mb")
    node = small.data_nodes[0]
    volume = client.volumes.create(node.volume)
    try:
        options = {"entrypoint": "sh", "user": small.user, "network_mode": "none", "remove": True}
        client.containers.run(small.image, ["-c", WRITE, append_only], volumes=[f"{node.volume}:/data"], **options)
        state = EngineState("", volumes=(FoundVolume(node.volume, {}, {"engine": name}),), images={small.image: small.image})
        (problem,) = problems(client, state, small, [node], None)
        assert f"memory.maxmemory is 16.0 MiB, but the stored data of {node.name} takes" in problem
        assert list(problems(client, state, enough, [node], None)) == []
    finally:
        volume.remove()
