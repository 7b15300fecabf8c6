"""Topologies as components of other Pulumi programs: arguments, names, several of them side by side."""

import json
from collections.abc import Callable
from contextlib import nullcontext
from pathlib import Path
from typing import Any, cast

import pulumi
import pulumi_docker as docker
import pytest

import topologies
from tests.program.test_components import CONTAINER, Recorder
from topologies.docker.engine.engine_state import EngineState, FoundVolume
from topologies.provision import component, program
from topologies.provision.component import plain, stack_name
from topologies.provision.preflight import survey

IMAGES = {"redis-topologies/node:redis-8.0": "sha256:own", "redis-topologies/client:1": "sha256:client"}


@pytest.fixture(autouse=True)
def engine(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    """An empty engine, and a local backend."""
    monkeypatch.setattr(program, "clients_of", lambda _hosts: {"local": None})
    monkeypatch.setattr(survey, "read_state", lambda *_: EngineState("unix:///engine", images=IMAGES))
    monkeypatch.setattr(program, "begin_generation", lambda *_: "")
    monkeypatch.setattr(program, "create_volumes", lambda *_: None)
    monkeypatch.setattr(program, "with_images", lambda spec, _stack, _clients, states, _report: (spec, states))
    monkeypatch.setattr(survey, "with_unused_volumes", lambda _client, state, _plan: state)
    monkeypatch.setenv("PULUMI_BACKEND_URL", f"file://{tmp_path}")
    monkeypatch.setattr(component, "deployed_resources", list)
    monkeypatch.setattr(component, "is_mocked", lambda: False)
    component._runs.clear()


def declare(declaration: Callable[[], pulumi.Output[Any]]) -> tuple[Recorder, Any]:
    """Run a program under mocks; returns what it registered, and the value that it returns."""
    recorder = Recorder()
    values: list[Any] = []
    pulumi.runtime.set_mocks(recorder, project="shop", stack="dev", preview=False)

    @pulumi.runtime.test  # type: ignore[untyped-decorator]
    def run() -> pulumi.Output[Any]:
        return declaration().apply(values.append)

    run()
    return recorder, values[0]


def test_two_components_of_one_program_share_no_name_no_subnet_and_no_owner() -> None:
    def both() -> pulumi.Output[Any]:
        # These two names prefer the same subnet.
        # With everything that adds resources.
        cache = topologies.Cluster("cache", tls="required", backup={"schedule": "0 3 * * *"}, restore_from={"stack": "old"})
        queue = topologies.Sentinel("queue-20", replicas=2, backup={"schedule": "0 3 * * *"}, restore_from={"stack": "old"})
        return pulumi.Output.all(cache.inventory, queue.inventory)

    recorder, (cache, queue) = declare(both)
    names = [(one.typ, one.name) for one in recorder.resources]
    assert len(names) == len(set(names))
    assert all(name.startswith(("cache", "queue")) for _, name in names), "another program may use the rest"
    docker_names = [one.inputs["name"] for one in recorder.resources if one.typ == CONTAINER]
    assert len(docker_names) == len(set(docker_names))
    assert (cache["stack"], queue["stack"]) == ("shop-dev-cache", "shop-dev-queue-20")
    assert cache["network"]["subnet"] != queue["network"]["subnet"]
    assert cache["owner"] != queue["owner"]


def test_connection_and_credentials_are_secrets() -> None:
    def secrets() -> pulumi.Output[Any]:
        cache = topologies.Standalone("cache")
        outputs = cache.inventory, cache.network, cache.credentials, cache.connection
        return pulumi.Output.all(*(pulumi.Output.from_input(cast(Any, one.is_secret())) for one in outputs))

    assert declare(secrets)[1] == [False, False, True, True]


def test_arguments_are_checked_like_a_spec_with_every_problem_at_once() -> None:
    with pytest.raises(pulumi.RunError) as error:
        declare(lambda: topologies.Cluster("cache", shards=0, memory={"maxmemory": "much"}).inventory)
    assert "Cluster('cache') is not a valid spec, 2 problems" in str(error.value)
    assert "shards is 0" in str(error.value)


def test_an_output_of_another_resource_cannot_be_an_argument() -> None:
    with pytest.raises(pulumi.RunError, match=r"network.subnet of cache is an output.* give a plain value"):
        declare(lambda: topologies.Standalone("cache", network={"subnet": pulumi.Output.from_input("x")}).inventory)  # type: ignore[typeddict-item]


@pytest.mark.parametrize("host", [None, "unix:///var/run/docker.sock", "tcp://10.1.2.3:2376"])
def test_a_provider_of_the_program_must_have_the_engine_that_the_plan_is_compared_with(
    monkeypatch: pytest.MonkeyPatch, host: str | None
) -> None:
    monkeypatch.delenv("DOCKER_HOST", raising=False)

    def with_provider() -> pulumi.Output[Any]:
        provider = docker.Provider("mine", host=host)
        return topologies.Standalone("cache", opts=pulumi.ResourceOptions(providers=[provider])).inventory

    refused = pytest.raises(pulumi.RunError, match=r"docker.Provider for cache is tcp://10.1.2.3:2376.* set DOCKER_HOST=tcp:")
    with refused if host and host.startswith("tcp") else nullcontext():
        declare(with_provider)


def test_the_engine_in_the_configuration_must_be_that_of_the_environment() -> None:
    pulumi.runtime.set_config("docker:host", "ssh://ci@build")
    try:
        with pytest.raises(
            pulumi.RunError, match=r"docker:host of this Pulumi stack is ssh://ci@build.* set DOCKER_HOST=ssh://ci@build"
        ):
            declare(lambda: topologies.Standalone("cache").inventory)
    finally:
        pulumi.runtime.set_config("docker:host", "")


def test_data_of_a_stack_from_another_backend_is_adopted_by_an_argument(monkeypatch: pytest.MonkeyPatch) -> None:
    labels = {"redis-topologies.stack": "shop-dev-cache", "redis-topologies.owner": "c76dd7a375b9"}
    left = FoundVolume("redis-shop-dev-cache-node-1-data", labels)
    monkeypatch.setattr(survey, "read_state", lambda *_: EngineState("unix:///engine", images=IMAGES, volumes=(left,)))
    with pytest.raises(pulumi.RunError, match=r'data=\{"adopt_owner": "c76dd7a375b9"\} adopts that'):
        declare(lambda: topologies.Standalone("cache").inventory)
    declare(lambda: topologies.Standalone("cache", data={"adopt_owner": "c76dd7a375b9"}).inventory)


def test_none_means_the_default() -> None:
    assert plain("cache", {"shards": None, "memory": {"client_buffers": None}}) == {"memory": {"client_buffers": None}}


@pytest.mark.parametrize(
    ("parts", "expected"),
    [
        (("shop", "dev", "cache"), "shop-dev-cache"),
        (("Shop_Front", "dev", "cache"), "shop-front-dev-cache-"),
        (("a-very-long-name-of-a-project", "production", "cache"), "a-very-long-name-of-a-project-pro-"),
        (("---", "---", "---"), ""),
    ],
)
def test_the_name_of_a_stack_fits_docker_and_keeps_others_apart(parts: tuple[str, str, str], expected: str) -> None:
    from topologies.spec.stack_name import STACK_NAME  # noqa: PLC0415

    name = stack_name(*parts)
    assert STACK_NAME.fullmatch(name), name
    assert name.startswith(expected)
    assert name != stack_name(parts[0], parts[1], f"{parts[2]}_")


def test_the_package_is_imported_without_pulumi() -> None:
    import subprocess  # noqa: PLC0415
    import sys  # noqa: PLC0415

    code = "import sys, topologies, json; print(json.dumps([n for n in sys.modules if n.startswith(('pulumi', 'redis'))]))"
    answer = subprocess.run([sys.executable, "-c", code], capture_output=True, text=True, check=True)
    assert json.loads(answer.stdout) == []
