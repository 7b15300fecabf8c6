"""What users run in a job that is a container: with the engine's socket, and with Docker-in-Docker."""

import json

import pytest

from tests.live.ci_jobs import EXAMPLES, IMAGES, WITHOUT_TIME_LIMITS, WORK, ci_runner
from tests.waiting import wait_until

pytestmark = pytest.mark.live
in_both = pytest.mark.parametrize("way", ["socket", "dind"])

STOCK_CLIENTS = """
import os, pytest, redis

@pytest.mark.redis_sandbox(topology=["standalone", "replication", "sentinel", "cluster"], tls="required", engine=ENGINE)
def test_a_stock_client_works_through_a_failover(redis_sandbox):
    kind = redis.RedisCluster if redis_sandbox.topology == "cluster" else redis.Redis
    values = {f"key-{number}": os.urandom(100_000) for number in range(30)}
    for key, value in values.items():
        kind.from_url(redis_sandbox.url).set(key, value)
    if redis_sandbox.topology in ("sentinel", "cluster"):
        redis_sandbox.wait_until_healthy()
        redis_sandbox.crash()
        redis_sandbox.wait_until_healthy()
    client = kind.from_url(redis_sandbox.url)
    assert {key: client.get(key) for key in values} == values
""".replace("ENGINE", '{"image": "redis-topologies/node:redis-8.0"}')
PING = "python -c 'import os, redis; assert redis.Redis.from_url(os.environ[\"REDIS_URL\"]).ping()'"
WITH_PULUMI = {"HOME": WORK}


@pytest.fixture(scope="module")
def runner(installation):
    with ci_runner(installation) as made:
        yield made


def with_plugins(job, runner):
    job.run(f"mkdir .pulumi; ln -s {runner.installation}/plugins .pulumi/")


@pytest.mark.separate(seconds=120)
def test_the_fixture_has_all_topologies(runner):
    with runner.job("dind") as job:
        job.write("test_shop.py", STOCK_CLIENTS)
        assert "4 passed" in job.run("python -m pytest -x -o redis_sandboxes_kept=1 test_shop.py")
        assert runner.left() == []


def test_the_testinfra_example_runs_on_a_sandbox(runner):
    with runner.job("socket") as job:
        job.write("test_nodes.py", (EXAMPLES / "test_nodes.py").read_text())
        assert "3 passed" in job.run("python -m pytest test_nodes.py")


@pytest.mark.parametrize(("way", "topology"), [("socket", "sentinel"), ("dind", "cluster")])
@pytest.mark.separate(seconds=200)
def test_a_stack_is_deployed_verified_drilled_backed_up_and_rehearsed(runner, way, topology):
    ping = PING.replace("redis.Redis.", "redis.RedisCluster.") if topology == "cluster" else PING
    script = f"""
        redis-topologies up shop.yaml
        REDIS_URL=$(redis-topologies connection --url) {ping}
        redis-topologies verify
        python -m pytest test_nodes.py --redis-stack shop
        redis-topologies drill run crash-primary --no-up
        redis-topologies backup create
        redis-topologies backup rehearse
    """
    with runner.job(way, WITH_PULUMI) as job:
        with_plugins(job, runner)
        job.write("test_nodes.py", (EXAMPLES / "test_nodes.py").read_text())
        job.write("steps.sh", script)
        if topology != "sentinel":  # which the job's own spec has
            job.run(f"rm shop.yaml; redis-topologies init shop --topology {topology}; cat >> shop.yaml", WITHOUT_TIME_LIMITS)
        job.run("redis-topologies run empty -- bash -ex steps.sh")
        assert runner.running() == []
        for volume in runner.left():  # backups outlive every stack
            assert volume in ("redis-shop-backup", "redis-shop-repository")
            runner.client.api.remove_volume(volume)


@in_both
def test_doctor_tries_the_way_to_the_nodes(runner, way):
    with runner.job(way, WITH_PULUMI) as job:
        with_plugins(job, runner)
        job.run(f"redis-topologies run shop.yaml -- {PING}")
        checks = json.loads(job.run("redis-topologies doctor --json"))["checks"]
        assert {check["name"]: check["result"] for check in checks}["nodes"] == "ok"
        wait_until("the end of the tunnel", lambda: " ".join(runner.left()), 30)


@pytest.mark.parametrize(("network", "has_tunnel"), [("host", False), ("none", True)])
def test_only_a_job_outside_the_engines_network_gets_a_tunnel(runner, network, has_tunnel):
    proxy = dict.fromkeys(("HTTP_PROXY", "http_proxy", "HTTPS_PROXY"), "http://127.0.0.1:9")
    tunnels = "docker.from_env().containers.list(filters=dict(label='redis-topologies.purpose=tunnel'))"
    with runner.job("socket", proxy, network=network) as job:
        job.write("steps.sh", f'{PING}\npython -c "import docker; print(len({tunnels}))"')
        printed = job.run(f"redis-topologies run standalone --set engine.image={IMAGES[0]} -- bash -e steps.sh")
        assert int(printed) == has_tunnel


def test_a_tunnel_that_cannot_start_is_named_as_the_cause(runner):
    client_image = "redis-topologies/client:1"
    with runner.job("socket", WITH_PULUMI) as job:
        with_plugins(job, runner)
        job.run(f"redis-topologies run shop.yaml -- {PING}")
        real = runner.client.images.get(client_image)
        runner.client.images.get("job:1").tag(client_image)  # it has no Python
        try:
            refused = job.attempt("redis-topologies verify shop.yaml --report reports")
            doctor = json.loads(job.attempt("redis-topologies doctor --json").stdout)
        finally:
            real.tag(client_image)
        assert refused.returncode == 69 and "tunnel" in refused.stderr
        assert 'errors="1"' in job.run("cat reports/verify/junit.xml")
        assert {check["name"]: check["result"] for check in doctor["checks"]}["nodes"] == "failed"
        assert runner.left() == []


def test_a_stack_without_published_ports_is_refused_before_it_is_created(runner):
    with runner.job("socket", WITH_PULUMI) as job:
        with_plugins(job, runner)
        job.write("closed.yaml", f"topology: standalone\nengine: {{image: '{IMAGES[0]}'}}\nnetwork: {{publish: false}}")
        refused = job.attempt("redis-topologies up closed.yaml")
        assert refused.returncode == 69 and "network.publish=true" in refused.stderr
        assert runner.left() == []


def test_docker_in_docker_without_tls(installation):
    variables = {"DOCKER_HOST": "tcp://docker:2375", "DOCKER_TLS_VERIFY": "", "DOCKER_CERT_PATH": ""}
    with ci_runner(installation, tls=False) as runner, runner.job("dind", variables) as job:
        job.write("one.yaml", 'topology: cluster\nengine: {image: "redis-topologies/node:redis-8.0"}\nreplicas: 0')
        job.run("redis-topologies verify one.yaml")
        assert runner.left() == []
