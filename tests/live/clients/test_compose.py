"""examples/compose joins a stack with real Docker Compose and the `.env` that `connection` writes."""

import shutil
import subprocess

from tests.live.harness import ROOT, run
from tests.live.sandboxes import running_stack
from topologies.servers.application_client import application_client


def test_the_example_counts_in_a_cluster(tmp_path, pytestconfig):
    subprocess.run(["bash", "toolchain/steps/compose.sh"], cwd=ROOT, check=True, stdin=subprocess.DEVNULL)
    program = ["docker-compose"] if shutil.which("docker-compose") else ["docker", "compose"]
    project = shutil.copytree(ROOT / "examples" / "compose", tmp_path / "project")
    spec = {"topology": "cluster", "replicas": 0, "memory": {"maxmemory": "64mb"}, "password_only_login": True}
    with running_stack("compose", spec, tmp_path, pytestconfig) as stack:
        access = stack.access()
        (project / ".env").write_text(stack.script("connection", "--inside", "--env").ok().output)

        def compose(*arguments):
            options = ["--project-name", stack.name, "--file", str(project / "compose.yaml"), "--env-file", str(project / ".env")]
            return run([*program, *options, *arguments], stack.env | {"COUNTER_IMAGE": access.inventory.engine.image}).ok().output

        try:
            assert [compose("run", "--rm", "-T", "counter").strip() for _ in range(2)] == ["1", "2"]
            url = compose("run", "--rm", "-T", "counter", "printenv", "REDIS_URL").strip()
            assert url == stack.outputs()["connection"]["inside"]["url"]
            stack.container("node-1-1").pause()  # the key is in another shard
            try:
                assert compose("run", "--rm", "-T", "counter").strip() == "3"
            finally:
                stack.container("node-1-1").unpause()
        finally:
            compose("down")
        with application_client(access) as client:
            assert client.get("visits") == b"3"
