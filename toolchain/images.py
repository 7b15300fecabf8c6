"""Builds the toolkit's images ahead of their first use, or again with the newest fixes of their packages.

usage: python -m toolchain.images [--rebuild] NAME|all ...     NAME: client, monitoring, endpoint, forwarder, redis-8.8, …
"""

import sys

from topologies.docker.engine.docker_client import docker_client
from topologies.docker.images.image_build import find_micromamba
from topologies.docker.images.image_recipes import HELPERS, recipe_of
from topologies.docker.images.provide import inspect_image, provide_image, renew_image
from topologies.errors import ExitCode, ToolkitError, UsageError
from topologies.spec.engine_candidates import BUILT_REPOSITORY, built_image, candidate_releases
from topologies.spec.engine_versions import TESTED
from topologies.spec.fields.engine import EngineSpec
from topologies.spec.host_names import LOCAL_HOST


def images_of(name: str) -> list[str]:
    """Resolve a NAME to images. `all` is every helper, and every tested engine that this machine can build.

    `default` is the engine of a new stack, if this machine can build it. Raises UsageError.
    """
    if name == "default":
        return [built_image(candidate_releases(EngineSpec())[0])] if find_micromamba() else []
    if name == "all":
        return [*HELPERS, *(built_image(server) for server in TESTED if server.debian_suite or find_micromamba())]
    helpers = {recipe.kind: image for image, recipe in HELPERS.items()}
    image = helpers.get(name, f"{BUILT_REPOSITORY}:{name}")
    if recipe_of(image) is None:
        names = ", ".join((*helpers, *(f"{server.name}-{server.version}" for server in TESTED)))
        raise UsageError(f"there is no image '{name}'; use {names} or all")
    return [image]


def say(line: str) -> None:
    print(f"{'image':<9} {line}", flush=True)


def main(arguments: list[str]) -> int:
    try:
        images = [image for name in arguments if name != "--rebuild" for image in images_of(name)]
        client = docker_client(LOCAL_HOST)
        for image in images:
            if "--rebuild" in arguments:
                renew_image(client, image, say)
            elif inspect_image(client, image):
                say(f"{image} exists")
            else:
                provide_image(client, image, say)
    except ToolkitError as error:
        print(f"error: {error!s}", file=sys.stderr)
        return error.exit_code
    except KeyboardInterrupt:
        return ExitCode.INTERRUPTED
    return ExitCode.OK


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
