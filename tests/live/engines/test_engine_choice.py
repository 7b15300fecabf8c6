"""Which engine a stack runs when its spec names none, and how an image's version is detected. One server per test."""

import pytest

from tests.live.harness import Stack, engine, throw_away_stack
from tests.live.official_layout import MODULE, official_image
from tests.smoke.checks import HANG_SECONDS, assert_verified
from tests.waiting import wait_until
from topologies.servers.application_client import application_client
from topologies.spec.engine_candidates import DEFAULT_ENGINES

pytestmark = pytest.mark.full

SPEC = {"topology": "standalone", "memory": {"maxmemory": "32mb"}, "persistence": {"aof": {"fsync": "always"}}}


def ask(stack: Stack, *command):
    with application_client(stack.access(), user="admin") as client:
        return client.execute_command(*command)


@pytest.fixture(scope="module")
def image(tmp_path_factory):
    with official_image(tmp_path_factory.mktemp("image"), "8.8", has_module=True, by_digest=True) as name:
        yield name


def test_a_stack_keeps_its_engine_when_a_newer_one_becomes_the_default(tmp_path, pytestconfig):
    with throw_away_stack("keeps", SPEC, tmp_path, pytestconfig) as stack:
        stack.extra_env[DEFAULT_ENGINES] = "redis-8.0"
        stack.up().ok()
        before, node = stack.access().inventory.engine, stack.container("node-1").id
        assert before.version.startswith("8.0.")
        stack.extra_env[DEFAULT_ENGINES] = ""
        stack.preview("--expect-no-changes").ok()
        assert stack.container("node-1").id == node

        stack.container("node-1").exec_run(["rm", "/data/identity"])  # as volumes of the first releases may be
        stack.destroy().ok()
        stack.up().ok()
        assert stack.access().inventory.engine == before

        stack.script("down", "--data", "delete").ok()
        stack.configure(**{"memory.eviction": "allkeys-lrm"})
        stack.up().ok()
        assert stack.access().inventory.engine.version.startswith("8.8.")


def test_an_image_is_pulled_and_asked_before_anything_is_decided(image, tmp_path, pytestconfig):
    spec = {**SPEC, "engine": {"image": image}, "users": {"counter": "~* +tally.add"}}
    with (
        official_image(tmp_path / "older", "7.4", has_module=True, by_digest=True) as older,
        throw_away_stack("asked", spec, tmp_path, pytestconfig) as stack,
    ):
        stack.up().ok()
        assert_verified(stack)
        ask(stack, "TALLY.ADD", "kept", 5)

        stack.configure(**{"engine.image": older, "engine.version": "8.8"})
        stack.up().failed().says("which redis 7.4 cannot read (it is newer)", "was not changed")
        stack.settings = {}
        stack.configure(**{"engine.modules": "none", "users.counter": "~* +get"})
        stack.up().failed().says("has run with tally.so")
        stack.settings = {}
        stack.configure(**{"users.counter": "~* +@json"})
        stack.up().failed().says("does not start with the declared modules, parameters and users")

        stack.settings = {}
        stack.configure()
        stack.destroy().ok()
        stack.up().ok()
        assert ask(stack, "TALLY.GET", "kept") == [5, 1]


def test_a_module_that_was_loaded_by_hand_survives_a_crash_and_can_be_declared(image, tmp_path, pytestconfig):
    spec = {**SPEC, "engine": {"image": image, "modules": "none"}, "parameters": {"enable-module-command": "yes"}}
    with throw_away_stack("by-hand", spec, tmp_path, pytestconfig) as stack:
        stack.up().ok()
        ask(stack, "MODULE", "LOAD", MODULE)
        ask(stack, "TALLY.ADD", "kept", 5)
        node = stack.container("node-1")
        noted = ["grep", "-q", MODULE, "/data/modules-loaded-by-hand"]
        wait_until("the note of the module", lambda: "none" if node.exec_run(noted).exit_code else "", HANG_SECONDS)
        node.kill()
        node.start()
        stack.wait_healthy(stack.access(), HANG_SECONDS)
        assert ask(stack, "TALLY.GET", "kept") == [5, 1]

        stack.configure(**{"engine.modules": "[tally]"})
        stack.up().ok()
        assert stack.container("node-1").id != node.id
        assert ask(stack, "TALLY.GET", "kept") == [5, 1]
        assert b"loaded by hand" not in engine().api.logs(stack.container("node-1").id)
        stack.preview("--expect-no-changes").ok()
