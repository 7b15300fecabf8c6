"""Pulumi's resource options and flags on one running stack of a user's program. Its key exists in memory alone."""

import inspect
import json
import os
import re

import pulumi
import pytest
import redis

from tests.live.harness import engine, run
from tests.live.provision.test_renaming import new_project
from tests.pulumi_options import SET_AT_ONCE
from topologies.errors import ExitCode

PROGRAM = """
import pulumi_docker
TEAM = {team!r}
other = pulumi.ComponentResource("shop:index:Other", "other", None, ResourceOptions(replacement_trigger=TEAM))
cache = topologies.Replication(
    "c", ResourceOptions({options}), replicas=1, persistence={{"policy": "none"}}, labels={{"team": TEAM}},
    memory={{"maxmemory": {maxmemory!r}}}, data={{"on_destroy": "delete"}},
)
pulumi.export("connection", cache.connection)
"""
LONGEST_DIFF = 80

TRIED = {
    "--diff", "--exclude", "--exclude-protected", "--expect-no-changes", "--preview-only", "--refresh", "--replace",
    "--run-program", "--save-plan", "--skip-preview", "--strict", "--target", "--target-replace", "--yes",
}  # fmt: skip
TRIED_ELSEWHERE = {"--clear-pending-creates", "--continue-on-error", "--parallel", "--stack", "--cwd"}
"""In test_ways_out.py, test_failed_update.py, test_transforms.py and the harness."""
WIDEN_A_TRIED_FLAG = {"--exclude-dependents", "--target-dependents", "--ignore-protect", "--remove"}
SHAPE_THE_OUTPUT = {
    "--color", "--debug", "--emoji", "--fully-qualify-stack-names", "--help", "--import-file", "--json", "--logflow",
    "--logtostderr", "--message", "--neo", "--non-interactive", "--show-config", "--show-full-output",
    "--show-policy-remediations", "--show-reads", "--show-replacement-steps", "--show-sames", "--show-secrets",
    "--suppress-outputs", "--suppress-permalink", "--suppress-progress", "--urns", "--verbose", "--show-policy-exceptions",
}  # fmt: skip
CONCERN_PULUMI_ALONE = {
    "--attach-debugger", "--config", "--config-file", "--config-path", "--disable-integrity-checking", "--import-pending-creates",
    "--memprofilerate", "--otel-traces", "--override-env", "--policy-pack", "--policy-pack-config", "--profiling",
    "--secrets-provider", "--skip-config-validation", "--skip-pending-creates", "--skip-plugin-pre-install", "--tracing",
}  # fmt: skip


def program(team="a", options="", maxmemory="64mb"):
    return PROGRAM.format(team=team, options=options, maxmemory=maxmemory)


def nodes(shop):
    return [engine().containers.get(f"redis-{shop.project}-dev-c-node-{number}") for number in (1, 2)]


def teams(shop):
    return [node.labels["team"] for node in nodes(shop)]


def urn_of(node):
    return f"**Container::c-{node}"


def up_as_previewed(shop, code):
    """Pulumi fails an update that does more than its plan."""
    plan = str(shop.folder / "plan.json")
    shop.write(code)
    shop.pulumi("preview", "--save-plan", plan).ok()
    shop.update(code, "--plan", plan).ok()
    assert_settled(shop)


def assert_settled(shop):
    shop.pulumi("preview", "--expect-no-changes").ok()
    url = json.loads(shop.pulumi("stack", "output", "connection", "--show-secrets").ok().output)["host"]["url"]
    with redis.Redis.from_url(url) as client:
        assert client.set("kept", "yes", get=True) == b"yes", "the URL leads to a primary with the data"


@pytest.fixture(scope="module")
def project(tmp_path_factory):
    with new_project(tmp_path_factory.mktemp("shop")) as made:
        made.init()
        yield made


@pytest.fixture
def shop(project):
    """The running stack, with a program that changes nothing."""
    if not project.objects():
        project.update(program()).ok()
        project.command("cli", "SET", "kept", "yes").ok()
    project.write(program(teams(project)[0]))
    return project


@pytest.mark.parametrize("command", ["up", "preview", "refresh", "destroy"])
def test_every_flag_is_accounted_for(command):
    flags = set(re.findall(r"^ +(?:-\w, )?(--[a-z-]+)", run(["pulumi", command, "--help"], os.environ).ok().output, re.MULTILINE))
    assert "--stack" in flags
    assert flags - TRIED - TRIED_ELSEWHERE - WIDEN_A_TRIED_FLAG - SHAPE_THE_OUTPUT - CONCERN_PULUMI_ALONE == set()


@pytest.mark.release
def test_a_diff_begins_with_the_changed_field_and_is_short(shop):
    team = teams(shop)[0]
    shop.write(program(team, maxmemory="128mb"))
    lines = shop.run("sh", "-c", "pulumi preview --diff --non-interactive 2>&1").splitlines()  # as a terminal shows it
    print("\n".join(lines))
    assert next(line for line in lines if "~" in line).strip().startswith("~ memory.maxmemory: 64mb => 128mb")
    assert len(lines) <= LONGEST_DIFF


def test_options_are_set_survive_a_change_and_are_taken_away(shop):
    installed = inspect.signature(pulumi.ResourceOptions).parameters
    options = ", ".join(f"{name}={value}" for name, value in SET_AT_ONCE.items() if name in installed)
    before = [node.id for node in nodes(shop)]

    up_as_previewed(shop, program(teams(shop)[0], options))
    assert [node.id for node in nodes(shop)] == before

    up_as_previewed(shop, program("options", options))
    assert teams(shop) == ["options"] * 2
    before = [node.id for node in nodes(shop)]

    up_as_previewed(shop, program("options"))
    assert [node.id for node in nodes(shop)] == before


def test_replacing_the_resource_of_deleted_with_leaves_the_stack_as_it_is(shop):
    """Pulumi assumes that the stack went with that resource, and tries to create it again."""
    before, code = shop.objects(), program(teams(shop)[0], "deleted_with=other")
    shop.update(code).ok()
    replacing = code.replace("replacement_trigger=TEAM", "replacement_trigger='replaced'")
    shop.update(replacing).failed().says("already exists")
    shop.command("recover").ok()
    shop.update(replacing).ok()
    shop.update(replacing.replace("deleted_with=other", "")).ok()
    shop.update(program(teams(shop)[0])).ok()
    assert shop.objects() == before
    assert_settled(shop)


def test_retain_on_delete_is_refused_before_the_first_change(shop):
    team, before = teams(shop)[0], shop.objects()
    shop.write(program("retained", "retain_on_delete=True"))
    shop.command("up", "--skip-preview").failed(ExitCode.INVALID).says("remove the option retain_on_delete")
    shop.update(program(team)).ok()
    assert shop.objects() == before


@pytest.mark.parametrize(("flag", "node"), [("--target", "node-2"), ("--exclude", "node-1")], ids=["target", "exclude"])
def test_a_partial_update_changes_one_node_and_the_next_one_the_other(shop, flag, node):
    former, team = teams(shop)[0], flag.strip("-")
    shop.update(program(team), flag, urn_of(node)).ok()
    assert teams(shop) == [former, team]
    shop.pulumi("up", "--yes", "--strict").ok()
    assert teams(shop) == [team, team]
    assert_settled(shop)


@pytest.mark.parametrize(("flag", "number"), [("--replace", 1), ("--target-replace", 2)])
def test_a_node_is_replaced_on_request(shop, flag, number):
    before = [node.id for node in nodes(shop)]
    shop.pulumi("up", "--yes", "--skip-preview", flag, urn_of(f"node-{number}")).ok()
    assert [node.id != former for node, former in zip(nodes(shop), before, strict=True)] == [number == 1, number == 2]
    if flag == "--target-replace":  # it leaves out the convergence
        shop.pulumi("up", "--yes", "--skip-preview").ok()
    assert_settled(shop)


def test_refreshes_and_previews_of_destroy_change_nothing(shop):
    before = shop.objects()
    shop.pulumi("refresh", "--yes", "--skip-preview", "--run-program").ok()
    shop.pulumi("up", "--yes", "--skip-preview", "--refresh", "--run-program").ok()
    shop.command("down", "--data", "delete", "--preview-only").ok().says("to delete")
    assert shop.objects() == before
    assert_settled(shop)


def test_destroy_spares_a_protected_stack_and_removes_it_with_the_program(shop):
    team, before = teams(shop)[0], [node.id for node in nodes(shop)]
    shop.update(program(team, "protect=True")).ok()
    shop.pulumi("destroy", "--yes", "--skip-preview", "--exclude-protected").ok()
    assert [node.id for node in nodes(shop)] == before
    shop.assert_has_its_key()

    shop.update(program(team)).ok()
    shop.pulumi("destroy", "--yes", "--skip-preview", "--run-program").ok()
    assert shop.objects() == {}
