"""A transform of a user's program reaches the nodes through their gates."""

import json
from types import SimpleNamespace

import pytest

from tests.live.harness import engine
from tests.live.provision.test_recreated_containers import most_stopped_at_once, node_events
from tests.live.provision.test_renaming import new_project
from topologies.errors import ExitCode

TRANSFORMS = """
CONTAINER = "docker:index/container:Container"

def transform(**inputs):
    def change(args):
        if args.type_ == CONTAINER:
            return pulumi.ResourceTransformResult({**args.props, **inputs}, args.opts)
    return change

def transformation(**inputs):
    def change(args):
        if isinstance(args.resource, pulumi_docker.Container):
            pulumi_docker.get_network(name="bridge")  # lets the event loop run while the component is being declared
            args.props.update(inputs)
            return pulumi.ResourceTransformationResult(args.props, args.opts)
    return change

def without_options(args):
    if args.type_ == CONTAINER:
        return pulumi.ResourceTransformResult(args.props, ResourceOptions())

def cache(**options):
    topologies.Replication("c", ResourceOptions(**options), replicas=1, persistence={"policy": "none"}, **SETTINGS)
"""
ON_THE_STACK = "pulumi.runtime.register_resource_transform(transform(envs=['WAY=stack'], logDriver='local'))\ncache()"
SAME_CHANGE = {
    "transforms": "cache(transforms=[transform(envs=[pulumi.Output.secret('WAY=stack')], logDriver='local'), without_options])",
    "transformations": "cache(transformations=[transformation(envs=['WAY=stack'], log_driver='local')])",
    "stack transformation": """
pulumi.runtime.register_stack_transformation(transformation(envs=['WAY=stack'], log_driver='local'))
cache()""",
    "transforms of a parent": """
options = ResourceOptions(transforms=[transform(envs=['WAY=stack'], logDriver='local')])
cache(parent=pulumi.ComponentResource('shop:index:Group', 'group', None, options))""",
}


def program(code):
    return f"import pulumi_docker\n{TRANSFORMS}\n{code}"


def nodes(shop):
    return [engine().api.inspect_container(f"redis-{shop.project}-dev-c-node-{number}") for number in (1, 2)]


def settings(shop):
    """Of each node: its variable WAY, and its log driver."""
    found = []
    for node in nodes(shop):
        variables = dict(entry.split("=", 1) for entry in node["Config"]["Env"])
        found.append((variables.get("WAY"), node["HostConfig"]["LogConfig"]["Type"]))
    return found


def roll(shop, code, *options):
    """Update to a program that replaces both nodes. They keep their key in memory alone."""
    with node_events(SimpleNamespace(name=f"{shop.project}-dev-c")) as events:
        before = {node["Id"] for node in nodes(shop)}
        shop.update(code, *options).ok().says("node-1 is replaced now", "node-2 is replaced now")
        assert not before & {node["Id"] for node in nodes(shop)}
        assert most_stopped_at_once(events, replaced=2) == 1
    shop.assert_has_its_key()
    shop.pulumi("preview", "--expect-no-changes").ok()


@pytest.fixture(scope="module")
def shop(tmp_path_factory):
    with new_project(tmp_path_factory.mktemp("shop")) as made:
        made.init()
        made.update(program("cache()")).ok()
        made.command("cli", "SET", "kept", "yes").ok()
        yield made


@pytest.mark.release
def test_a_transform_arrives_one_node_at_a_time_and_counts_wherever_it_is_set(shop):
    roll(shop, program(ON_THE_STACK), "--parallel", "1")
    assert settings(shop) == [("stack", "local")] * 2

    for way, code in SAME_CHANGE.items():  # a way that went unseen would take the change off the nodes
        shop.write(program(code))
        steps = json.loads(shop.pulumi("preview", "--json").ok().output)["steps"]
        assert [step["urn"] for step in steps if "-node-" in step["urn"] and step["op"] != "same"] == [], way


def test_what_a_transformation_sets_is_no_drift_and_leaves_with_it(shop):
    roll(shop, program("cache(transformations=[transformation(envs=['WAY=old'], cpu_set='0', stop_timeout=99)])"))
    assert settings(shop) == [("old", "json-file")] * 2
    assert [node["HostConfig"]["CpusetCpus"] for node in nodes(shop)] == ["0", "0"]
    shop.command("drift").ok()

    roll(shop, program("cache()"))
    assert settings(shop) == [(None, "json-file")] * 2
    assert [node["HostConfig"]["CpusetCpus"] for node in nodes(shop)] == ["", ""]


@pytest.mark.parametrize(
    ("code", "reason"),
    [
        ("cache(transforms=[transform(labels=[{'label': 'team', 'value': 'shop'}])])", "it removes entries of `labels`"),
        ("cache(transforms=[lambda args: args.type_ == CONTAINER and 1 / 0 or None])", "division by zero"),
    ],
    ids=["our labels", "an error"],
)
def test_a_transform_that_cannot_work_changes_nothing(shop, code, reason):
    before = shop.objects()
    shop.write(program(code))
    shop.command("up", "--skip-preview").failed(ExitCode.INVALID).says(reason)
    assert shop.objects() == before
