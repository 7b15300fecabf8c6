"""Any image will do: one laid out as the official ones, pulled from a registry that the engine does not know yet.

Another user id, programs under /usr/local/bin, an entrypoint script that wants to run as root, no procps, no iproute2.
"""

from collections.abc import Callable, Iterator

import pytest

from tests.conftest import FIGURE
from tests.live.harness import Stack, engine, run_infra, throw_away_stack
from tests.live.official_layout import official_image

pytestmark = pytest.mark.full

USER_ID = 5432


@pytest.fixture(scope="module")
def image(tmp_path_factory: pytest.TempPathFactory) -> Iterator[str]:
    with official_image(tmp_path_factory.mktemp("image"), "8.0", user_id=USER_ID) as name:
        yield name


@pytest.fixture(scope="module")
def stack(request: pytest.FixtureRequest, image: str, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Stack]:
    spec = {"topology": "sentinel", "engine": {"name": "redis", "version": "8.0", "image": image}}
    with throw_away_stack("image", spec, tmp_path_factory.mktemp("official"), request.config) as made:
        yield made


def check_an_image_laid_out_as_the_official_ones_is_pulled_and_passes_every_check(
    stack: Stack, image: str, record_property: Callable[[str, object], None]
) -> None:
    came = stack.up().ok()
    access = stack.access()
    assert access.inventory.engine.image == image
    assert engine().images.get(image).id == access.inventory.engine.image_id
    result, counts = run_infra(stack)
    result.ok()
    assert counts.passed > 100 and counts.others == 0, counts
    record_property(FIGURE, f"{stack.name}: pull and pulumi up {came.seconds:.1f} s, {counts.passed} checks passed")


def check_the_server_has_the_user_id_of_that_image(stack: Stack) -> None:
    container = stack.container("node-1")
    code, output = container.exec_run(["id", "-u"])
    assert (code, output) == (0, f"{USER_ID}\n".encode())
    code, _ = container.exec_run(["sh", "-c", "command -v ps || command -v ss || command -v ip"])
    assert code != 0, "the image still has procps or iproute2, so this proves nothing"


def check_a_restart_of_every_node_keeps_its_data_under_that_user_id(stack: Stack) -> None:
    access = stack.access()
    for node in access.inventory.nodes:
        stack.container(node.name).restart(timeout=30)
    stack.wait_healthy(access, 60)


def test_a_stack_runs_on_that_image(stack, image, record_property):
    check_an_image_laid_out_as_the_official_ones_is_pulled_and_passes_every_check(stack, image, record_property)
    check_the_server_has_the_user_id_of_that_image(stack)
    check_a_restart_of_every_node_keeps_its_data_under_that_user_id(stack)
