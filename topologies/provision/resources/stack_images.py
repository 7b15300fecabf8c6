"""Provides every image that a stack needs before its plan is made, so that all checks see the real ones."""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import replace
from typing import Any

from topologies.docker.engine.docker_client import docker_client
from topologies.docker.engine.engine_state import EngineState
from topologies.docker.images.engine_choice import FormerEngine, former_engine, with_engine
from topologies.docker.images.image_recipes import ENDPOINT_IMAGE, MONITORING_IMAGE
from topologies.docker.images.provide import provide_image, provide_on_hosts
from topologies.plan.nodes import CLIENT_IMAGE, image_of
from topologies.provision.resources.running_program import running_home
from topologies.spec.engine_versions import UNRECORDED_VERSIONS, release
from topologies.spec.fields.stack import Spec
from topologies.spec.host_names import LOCAL_HOST
from topologies.stack.kept import CONVERGENCE_TYPE
from topologies.stack.pulumi_cli.failures import NoStack
from topologies.util.progress import Report


def with_images(
    spec: Spec, stack: str, clients: Mapping[str, Any], states: Sequence[EngineState], report: Report
) -> tuple[Spec, tuple[EngineState, ...]]:
    """Provide all images. Returns the spec with its engine resolved, and the states with the ids of the images.

    Raises Unreachable and InvalidInput.
    """
    former = former_engine(spec, stack, clients, states, report) or _deployed_engine(stack)
    spec = with_engine(spec, stack, clients, report, former)
    _provide_on_own_engine(spec, clients, report)
    images = [image_of(spec), *_provide_beside_nodes(spec, clients, report)]
    return spec, tuple(with_image_ids(clients[state.docker_host], state, images) for state in states)


def with_image_ids(client: Any, state: EngineState, images: Iterable[str]) -> EngineState:
    """Add images to the state under the names that we use. The engine resolves digests, `latest` and Podman's `localhost/`."""
    ids = {image: client.api.inspect_image(image)["Id"] for image in images}
    return replace(state, images={**state.images, **ids})


def _deployed_engine(stack: str) -> FormerEngine | None:
    """The engine recorded in Pulumi's state, so that a stack with lost or empty volumes is not treated as new."""
    home = running_home()
    try:
        resources = (home.export().get("deployment") or {}).get("resources") or () if home.is_callable else ()
    except NoStack:  # an inline program does not get the backend of its workspace
        return None
    inventories = (resource["outputs"].get("inventory") for resource in resources if resource["type"] == CONVERGENCE_TYPE)
    inventory = next((found for found in inventories if found and found["stack"] == stack), None)
    if inventory is None:
        return None
    engine = inventory["engine"]
    version = inventory["spec"].get("engine", {}).get("version") or UNRECORDED_VERSIONS[engine["name"]]
    return FormerEngine(release(engine["name"], version), engine["image"], tuple(engine.get("modules", ())))


def _provide_on_own_engine(spec: Spec, clients: Mapping[str, Any], report: Report) -> None:
    """The backup agent and monitoring always use the environment's engine."""
    needed = {CLIENT_IMAGE: spec.backup.needs_agent, MONITORING_IMAGE: spec.monitoring is not None}
    for image, is_needed in needed.items():
        if is_needed:
            provide_image(clients.get(LOCAL_HOST) or docker_client(LOCAL_HOST), image, report)


def _provide_beside_nodes(spec: Spec, clients: Mapping[str, Any], report: Report) -> list[str]:
    """Provide the images of the containers that run on the nodes' hosts, and return their names."""
    needed = {CLIENT_IMAGE: bool(spec.hosts) or spec.backup.needs_agent, ENDPOINT_IMAGE: spec.endpoint is not None}
    images = [image for image, is_needed in needed.items() if is_needed]
    for image in images:
        if spec.hosts:
            provide_on_hosts([spec.hosts[name].docker for name in clients], image, report)
        else:
            provide_image(clients[LOCAL_HOST], image, report)
    return images
