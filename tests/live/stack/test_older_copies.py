"""An older copy of Pulumi's state undoes nothing, and only `up` applies edits."""

import json
import secrets
import shutil
import sys
from contextlib import contextmanager

import pytest
import redis

from tests.live.following import follow
from tests.live.harness import deployed_stack, engine, run, throw_away_stack
from tests.live.programs import Program, own_backend, removed_at_the_end
from topologies.errors import ExitCode
from topologies.remedies import Remedy

OLDER = "Pulumi's state is older than stack"
SPEC = {"topology": "standalone", "users": {"reports": "~* +get +@connection"}}
PROGRAM = """
import pulumi_docker as docker
from topologies import Standalone

cache = Standalone("cache", users={users})
start = cache.connection["password"].apply(lambda password: password[:8])
docker.Volume("app", labels=[dict(label="redis-topologies.test", value=start)])
docker.Volume("{other}")
"""


@contextmanager
def state_put_back(folder, config):
    """After the block, the backend and the configuration are as they were before it."""
    settings = config.read_text()
    shutil.copytree(folder / "state", folder / "copy")
    yield
    shutil.rmtree(folder / "state")
    (folder / "copy").rename(folder / "state")
    config.write_text(settings)


def application(stack):
    return redis.Redis.from_url(stack.outputs()["connection"]["host"]["url"])


def starts(stack):
    return {
        container.id: container.attrs["State"]["StartedAt"] for container in stack.containers() if container.status == "running"
    }


@pytest.mark.release
def test_a_rotation_applies_no_edit_and_an_older_state_does_not_undo_it(tmp_path, pytestconfig):
    with throw_away_stack("older", SPEC, tmp_path, pytestconfig) as stack:
        stack.script("up").ok()
        revoked = application(stack)
        with state_put_back(stack.folder, stack.stack_file):
            stack.write_spec({"topology": "standalone", "parameters": {"slowlog-max-len": 256}})
            stack.script("rotate", "passwords", "--grace", "0s").ok().says("pending (users.reports, parameters.slowlog-max-len)")
            current, client = stack.outputs(), application(stack)
            assert "reports" in current["credentials"]
        connection = client.client_id()

        for command in (["up"], ["down"], ["rotate", "--if-due"]):
            stack.script(*command).failed(ExitCode.MISSED).says(OLDER, f"recover --stack {stack.name}")
        follow(Remedy.RECOVER, stack.up().failed().says(OLDER), stack.env).ok()
        assert stack.outputs() == current
        stack.script("up").ok()

        assert "reports" not in stack.outputs()["credentials"]
        assert client.client_id() == connection
        with pytest.raises(redis.AuthenticationError):
            revoked.ping()


def test_the_hosts_get_their_copy_although_pulumi_skips_checkpoints(tmp_path, pytestconfig):
    def by_plain_pulumi():
        stack.configure(**{"parameters.slowlog-max-len": "256"})
        stack.up().ok().says(f"redis-topologies recover --stack {stack.name}")
        stack.script("recover").ok()

    with deployed_stack("skips", SPEC, tmp_path, pytestconfig) as stack:
        stack.extra_env["PULUMI_SKIP_CHECKPOINTS"] = "true"
        for change in (by_plain_pulumi, lambda: stack.script("rotate", "passwords", "--grace", "0s").ok()):
            with state_put_back(stack.folder, stack.stack_file):
                change()
                current = stack.outputs()
            stack.script("recover").ok().says("was older")
            assert stack.outputs() == current


@pytest.mark.full
def test_shards_and_an_authority_that_plain_pulumi_has_added_stay(tmp_path, pytestconfig):
    spec = {"topology": "cluster", "replicas": 0, "tls": "required"}
    with deployed_stack("older", spec, tmp_path, pytestconfig) as stack:
        with state_put_back(stack.folder, stack.stack_file):
            stack.configure(shards="4", **{f"rotation-of-{stack.name}": '{"ca": {"generation": 2}}'})
            stack.up().ok()
            current, running = stack.outputs(), starts(stack)
        stack.script("up").failed(ExitCode.MISSED).says(OLDER)
        stack.destroy().failed().says(OLDER)
        stack.script("replay", __file__).failed(ExitCode.MISSED).says(OLDER)
        stack.script("recover").ok().says("shards: 4")
        stack.up("--expect-no-changes").ok()
        assert (stack.outputs(), starts(stack)) == (current, running)


@pytest.mark.full
def test_a_stack_that_is_down_or_forgotten_gets_its_last_passwords(tmp_path, pytestconfig):
    with deployed_stack("older", SPEC, tmp_path, pytestconfig) as stack:
        with state_put_back(stack.folder, stack.stack_file):
            stack.script("up", "--set", "users.later=+ping").ok()
            passwords = stack.outputs()["credentials"]
            stack.script("down").ok()
        stack.script("up").failed(ExitCode.MISSED).says(OLDER)
        stack.script("recover").ok()
        stack.script("up").ok()
        assert stack.outputs()["credentials"] == passwords

        stack.pulumi("stack", "rm", "--force", "--yes", "--preserve-config", "--stack", stack.name).ok()
        stack.script("up").failed(ExitCode.MISSED).says(OLDER)
        stack.script("recover").ok()
        stack.script("down").ok()
        stack.script("up").ok()
        assert stack.outputs()["credentials"] == passwords


@pytest.mark.full
def test_the_same_holds_in_a_program_whose_application_gets_the_new_password(tmp_path):
    name = f"t{secrets.token_hex(2)}"
    runtime = {"name": "python", "options": {"toolchain": "pip", "virtualenv": sys.prefix}}
    (tmp_path / "Pulumi.yaml").write_text(json.dumps({"name": name, "runtime": runtime}))
    (source := tmp_path / "__main__.py").write_text(PROGRAM.format(users=SPEC["users"], other="first"))
    variables = {"XDG_STATE_HOME": str(tmp_path), "PULUMI_SKIP_CHECKPOINTS": "true"}  # the program cannot save the copy then
    program = Program(tmp_path, "dev", own_backend(tmp_path) | variables)

    def command(line):
        return run(["redis-topologies", *line.split(), "--project", str(tmp_path)], program.env)

    def ids():
        resources = json.loads(program.run("pulumi", "stack", "export"))["deployment"]["resources"]
        return {resource["urn"].rpartition("::")[2]: resource.get("id") for resource in resources}

    with removed_at_the_end([program], f"{name}-dev-cache"):
        program.init()
        program.up()
        with state_put_back(tmp_path, tmp_path / "Pulumi.dev.yaml"):
            source.write_text(PROGRAM.format(users={}, other="second"))
            command("rotate passwords --grace 0s").ok().says("pending (users.reports)", "pending (first, second)")
            url, deployed = command("connection --url").ok().output, ids()
            volume = engine().volumes.get(deployed["app"])
            volume.remove()
            assert volume.attrs["Labels"]["redis-topologies.test"] in url
            assert deployed.keys() & {"first", "second"} == {"first"}
        command("up").failed(ExitCode.MISSED).says(OLDER)
        command("recover").ok()
        assert command("connection --url").ok().output == url
        assert redis.Redis.from_url(command("connection --url --user reports").ok().output.strip()).ping()
        assert ids().keys() == deployed.keys()
        with state_put_back(tmp_path, tmp_path / "Pulumi.dev.yaml"):
            command("up --skip-preview").ok()
        command("recover").ok().says("was older")
        source.write_text("")
        command("rotate passwords").failed(ExitCode.INVALID).says("no longer declares")
