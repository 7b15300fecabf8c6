"""No edit of a program puts an empty stack in the place of one with data. Each one is tried without a preview."""

import json
import os
import secrets
import sys
from contextlib import contextmanager

import pytest

from tests.live.following import advised_line
from tests.live.harness import engine, run
from tests.live.programs import Program, own_backend, removed_at_the_end
from topologies.errors import ExitCode
from topologies.remedies import Remedy

HEAD = """
import functools
import pulumi
import topologies
from pulumi import Alias, ResourceOptions

SETTINGS = dict(memory={"maxmemory": "64mb"}, data={"on_destroy": "delete"})
Standalone = functools.partial(topologies.Standalone, **SETTINGS)
Cluster = functools.partial(topologies.Cluster, **SETTINGS)

def group(kind="shop:index:Group"):
    return pulumi.ComponentResource(kind, "group")
"""
DEPLOYED = 'Standalone("c")'
RENAMED = 'declare the component "c" under that name again'
REFUSED = {
    "name": ('Standalone("cache")', RENAMED),
    "name with an alias": ('Standalone("cache", ResourceOptions(aliases=[Alias(name="c")]))', RENAMED),
    "name and class": ('Cluster("cache")', RENAMED),
    "name and parent": ('Standalone("cache", ResourceOptions(parent=group()))', RENAMED),
    "an error before the deployed stack": (f'Standalone("cache")\n1 / 0\n{DEPLOYED}', "division by zero"),
}
INLINE = """
import json, os, sys
from pulumi import automation

def program(name):
    import topologies
    topologies.Standalone(name, memory={"maxmemory": "64mb"})

variables = {name: os.environ.pop(name) for name in ("PULUMI_BACKEND_URL", "PULUMI_CONFIG_PASSPHRASE")}
os.environ["PULUMI_BACKEND_URL"] = "file://" + os.path.abspath("other")
os.mkdir("other")
options = automation.LocalWorkspaceOptions(env_vars=variables)
stack = automation.create_or_select_stack("dev", sys.argv[1], program=lambda: program("c"), opts=options)
stack.up()
stack.up(program=lambda: program("cache"))
"""


class Shop(Program):
    """A program with the stack of `DEPLOYED`, which has one key."""

    @property
    def project(self):
        return json.loads((self.folder / "Pulumi.yaml").read_text())["name"]

    def write(self, code):
        (self.folder / "__main__.py").write_text(f"{HEAD}\n{code}\n")

    def command(self, *words):
        return run(["redis-topologies", *words, "--project", str(self.folder)], self.env)

    def pulumi(self, *words):
        return run(["pulumi", "--cwd", str(self.folder), *words, "--non-interactive"], self.env)

    def update(self, code, *options):
        self.write(code)
        return self.pulumi("up", "--yes", "--skip-preview", "--suppress-outputs", *options)

    def objects(self):
        """The project's containers with their starts, and its networks and volumes."""
        named = {"name": f"redis-{self.project}-"}
        containers = engine().containers.list(all=True, filters=named)
        others = (*engine().networks.list(filters=named), *engine().volumes.list(filters=named))
        return {found.id: found.attrs["State"]["StartedAt"] for found in containers} | {found.id: "" for found in others}

    def assert_has_its_key(self):
        assert self.command("cli", "--stack", "c", "GET", "kept").ok().output.strip() == "yes"


@contextmanager
def new_project(folder):
    name = f"t{secrets.token_hex(2)}"
    runtime = {"name": "python", "options": {"virtualenv": sys.prefix}}
    (folder / "Pulumi.yaml").write_text(json.dumps({"name": name, "runtime": runtime}))
    shop = Shop(folder, "dev", own_backend(folder) | {"XDG_STATE_HOME": str(folder)})
    with removed_at_the_end([shop], f"{name}-dev-c", f"{name}-dev-cache", f"{name}-prod-c"):
        yield shop


@contextmanager
def deployed_shop(folder):
    with new_project(folder) as shop:
        shop.init()
        shop.update(DEPLOYED).ok()
        shop.command("cli", "SET", "kept", "yes").ok()
        yield shop


@pytest.fixture
def shop(tmp_path):
    with deployed_shop(tmp_path) as made:
        yield made


@pytest.mark.release
class TestRefused:
    @pytest.fixture(scope="class")
    @classmethod
    def shop(cls, tmp_path_factory):
        with deployed_shop(tmp_path_factory.mktemp("shop")) as made:
            yield made

    @pytest.mark.parametrize(("code", "reason"), REFUSED.values(), ids=REFUSED)
    def test_an_edit_is_refused_every_time_and_can_be_undone(self, shop, code, reason):
        before = shop.objects()
        assert shop.update(code).says(reason).code != 0
        assert shop.update(code, "--continue-on-error").says(reason).code != 0
        assert shop.objects() == before
        shop.update(DEPLOYED).ok()
        assert shop.objects() == before
        shop.assert_has_its_key()

    def test_a_dry_run_shows_the_refusal(self, shop):
        shop.write('Standalone("cache")')
        shop.command("up", "--dry-run").failed(ExitCode.INVALID).says(RENAMED)


def test_a_change_of_class_is_refused_after_docker_container_prune(shop):
    engine().containers.get(f"redis-{shop.project}-dev-c-carrier").remove()
    shop.write('Cluster("c")')
    shop.command("up", "--skip-preview").failed(ExitCode.INVALID).says("cannot become cluster")
    shop.write(DEPLOYED)
    shop.command("up", "--skip-preview").ok()
    shop.assert_has_its_key()


def test_a_stack_follows_its_component_to_any_parent_without_a_restart(shop):
    before = shop.objects()
    for options in (
        "parent=group()",
        'parent=group("shop:index:Other"), aliases=[Alias(name="wrong")]',
        'parent=group(), aliases=[Alias(parent=group("shop:index:Other"))]',
        "",
    ):
        shop.update(f'Standalone("c", ResourceOptions({options}))').ok()
        shop.pulumi("preview", "--expect-no-changes").ok()
        assert shop.objects() == before
    shop.assert_has_its_key()


def test_a_renamed_pulumi_stack_is_refused_before_anything_is_created(shop):
    before = shop.objects()
    shop.pulumi("stack", "rename", "prod").ok()
    shop.update(DEPLOYED).failed().says("cannot become")
    assert shop.objects() == before
    shop.pulumi("stack", "rename", "dev").ok()
    shop.update(DEPLOYED, "--expect-no-changes").ok()


@pytest.mark.parametrize(
    "code",
    [
        f'Standalone("cache")\n{DEPLOYED}',
        f'Standalone("cache")\ngroup().urn.apply(lambda _: {DEPLOYED} and None)',
        f'async def main():\n    Standalone("cache")\n    await group().urn.future()\n    {DEPLOYED}\npulumi.run(main)',
    ],
    ids=["later in the file", "in an apply", "after an await"],
)
def test_a_stack_is_added_before_the_deployed_one_and_removed_alone(shop, code):
    before = shop.objects()
    shop.update(code).ok()
    shop.command("status", "--stack", "cache").ok()
    shop.update(DEPLOYED).ok()
    assert shop.objects() == before
    shop.assert_has_its_key()


def test_the_advised_command_replaces_the_stack(shop):
    shop.write('Standalone("cache")')
    refusal = shop.command("up", "--skip-preview").failed(ExitCode.INVALID)
    run(advised_line(Remedy.UP_WITH_LOSS, refusal).split(), shop.env).ok()
    assert shop.command("cli", "DBSIZE").ok().output.strip() == "0"
    assert not engine().containers.list(all=True, filters={"name": f"redis-{shop.project}-dev-c-"})


def test_an_inline_program_that_cannot_export_its_state_is_refused_too(tmp_path):
    with new_project(tmp_path) as shop:
        shop.env["PATH"] = f"{sys.prefix}/bin{os.pathsep}{shop.env['PATH']}"
        assert RENAMED in " ".join(shop.attempt(sys.executable, "-c", INLINE, shop.project).stderr.split())
        running = engine().containers.list(filters={"name": f"redis-{shop.project}-"})
        assert [container.name for container in running] == [f"redis-{shop.project}-dev-c-node-1"]
