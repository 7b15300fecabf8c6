"""The official image of an engine, for programs on machines that have not built the toolkit's own."""

from topologies.hosts.engine_state import EngineState, stack_of
from topologies.plan.nodes import image_of
from topologies.spec.fields.stack import Spec

REPOSITORIES = {"redis": "redis", "valkey": "valkey/valkey"}


def official_image(spec: Spec) -> str:
    return f"{REPOSITORIES[spec.engine.name]}:{spec.engine.version}"


def with_available_image(spec: Spec, stack: str, state: EngineState) -> Spec:
    """The spec with the official image in place of the toolkit's own, if that is missing.

    A stack that runs the official one keeps it: building the own image later must not replace nodes.
    """
    if spec.engine.image:
        return spec
    official = official_image(spec)
    running = {container.image_id for container in state.containers if stack_of(container.labels) == stack}
    if image_of(spec) in state.images and state.images.get(official) not in running:
        return spec
    return spec.model_copy(update={"engine": spec.engine.model_copy(update={"image": official})})
