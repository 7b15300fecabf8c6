"""Gives a Docker engine the images that it lacks: pulled, built from packages, or copied from another engine."""

import contextlib
import fcntl
import logging
import os
import sys
import tempfile
from collections.abc import Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

from docker.errors import APIError, DockerException, NotFound
from docker.utils import parse_repository_tag
from urllib3.exceptions import HTTPError

from topologies.docker.engine.docker_client import address_of, docker_client, is_without_engine
from topologies.docker.images import image_build, image_cache
from topologies.docker.images.downloads import carry_over, is_unanswered, with_retries, without_logins
from topologies.docker.images.image_recipes import BASE_REPOSITORY, Recipe, recipe_of
from topologies.errors import Unreachable
from topologies.spec.host_names import LOCAL_HOST
from topologies.util.progress import Report

log = logging.getLogger(__name__)


def to_stderr(line: str) -> None:
    """Report on stderr, because stdout may carry JSON."""
    print(line, file=sys.stderr, flush=True)


def inspect_image(client: Any, image: str) -> dict[str, Any] | None:
    """None when the engine lacks the image. The engine resolves the name: digests, `latest`, Podman's `localhost/`."""
    try:
        found: dict[str, Any] = client.api.inspect_image(image)
    except NotFound:
        return None
    return found


def provide_image(client: Any, image: str, report: Report = to_stderr) -> None:
    """Build or pull an image unless the engine has it. Raises Unreachable."""
    if inspect_image(client, image):
        return
    if not (recipe := recipe_of(image)):
        _pull(client, image, report)
        return
    with _one_build_at_a_time(image):
        if not inspect_image(client, image):
            image_cache.load_cached(client, image, report)
        if inspect_image(client, image):
            return
        built = _build(client, image, recipe, report)
        if inspect_image(client, image):  # a concurrent build finished first, and nodes may already use its image
            client.api.remove_image(built)
        else:
            client.api.tag(built, *image.split(":"))
        if recipe.packages:  # a base is needed only to build
            image_cache.store(client, image, report)


def renew_image(client: Any, image: str, report: Report = to_stderr) -> None:
    """Build an image again with the newest fixes of its packages, or pull it again. Raises Unreachable."""
    if recipe := recipe_of(image):
        client.api.tag(_build(client, image, recipe, report), *image.split(":"), force=True)
    else:
        _pull(client, image, report)


def _pull(client: Any, image: str, report: Report) -> None:
    with_retries(lambda: _pull_once(client, image, report), report)


def _pull_once(client: Any, image: str, report: Report) -> None:
    repository, tag = parse_repository_tag(image)
    try:
        for number, event in enumerate(client.api.pull(repository, tag or "latest", stream=True, decode=True)):
            if "error" in event:
                raise DockerException(event["error"])
            if number == 0:
                report(f"pulling the image {image}")
    except (DockerException, OSError, HTTPError) as error:  # the last two: the stream of events broke off
        reason = error.explanation if isinstance(error, APIError) else error
        raise Unreachable(f"the image {image} cannot be pulled: {without_logins(str(reason))}") from None


def _build(client: Any, image: str, recipe: Recipe, report: Report) -> str:
    if recipe.needs_conda and not image_build.find_micromamba():
        raise Unreachable(f"Debian has no {recipe.server}, and building it from conda-forge's package needs micromamba on PATH")
    if recipe.packages:
        report(f"building the image {image} from packages; this takes about a minute, once")
    try:
        return image_build.build(client, recipe, _base(client, recipe.suite, report) if recipe.packages else None)
    except (Unreachable, APIError, OSError) as error:
        if not recipe.packages:  # the build that needs this base adds its own name
            raise
        # A server has an official image, which `node_images.py` advises instead.
        advice = f". {carry_over(image, is_built=True)}" if is_unanswered(str(error)) and not recipe.server else ""
        raise Unreachable(f"the image {image} cannot be built: ", error, advice) from None


def _base(client: Any, suite: str, report: Report) -> str:
    """Debian's official image, or one made from its packages where no registry answers."""
    official, own = f"debian:{suite}-slim", f"{BASE_REPOSITORY}:{suite}"
    if not inspect_image(client, own):
        try:
            provide_image(client, official, report)
        except Unreachable as error:
            log.info("%s", error)
        else:
            return official
    provide_image(client, own, report)
    return own


@contextlib.contextmanager
def _one_build_at_a_time(image: str) -> Iterator[None]:
    path = Path(tempfile.gettempdir(), f"redis-topologies-{os.getuid()}-{image.rpartition('/')[2]}.lock")
    descriptor = os.open(path, os.O_CREAT | os.O_RDONLY | os.O_NOFOLLOW, 0o600)
    try:
        fcntl.flock(descriptor, fcntl.LOCK_EX)
        yield
    finally:
        os.close(descriptor)


def provide_on_hosts(addresses: Iterable[str], image: str, report: Report = to_stderr) -> None:
    """Provide an image on the Docker engines at some addresses. Raises Unreachable.

    Each pulls it if it can. A built image is copied, so that all have the same build: from the engine of this environment if that
    has it, else from a host that has it.
    """
    hosts = list(addresses)
    if not recipe_of(image):
        with ThreadPoolExecutor() as pool:
            list(pool.map(lambda host: _pull_or_copy(host, hosts, image, report), hosts))
        return
    by_architecture: dict[str, list[str]] = {}
    for host in hosts:
        by_architecture.setdefault(_architecture(host), []).append(host)
    for group in by_architecture.values():
        sources = _sources(group[0], group)
        source = _first_with(sources, image) or sources[0]
        provide_image(docker_client(source), image, report)
        with ThreadPoolExecutor() as pool:
            for copy in [pool.submit(_copy, source, host, image, report) for host in group if host != source]:
                copy.result()


def _pull_or_copy(host: str, hosts: list[str], image: str, report: Report) -> None:
    try:
        provide_image(docker_client(host), image, report)
    except Unreachable as error:
        # A copy has no digest.
        source = None if "@" in image else _first_with(_sources(host, hosts), image)
        if source is None:
            raise Unreachable("" if host == LOCAL_HOST else f"{address_of(host)}: ", error) from None
        _copy(source, host, image, report)


def _sources(host: str, hosts: list[str]) -> list[str]:
    """The engines whose images run on `host`, that of this environment first."""
    engines = dict.fromkeys(hosts if is_without_engine() else [LOCAL_HOST, *hosts])
    wanted = _architecture(host)
    return [engine for engine in engines if _architecture(engine) == wanted]


def _architecture(host: str) -> str:
    return str(docker_client(host).version()["Arch"])


def _first_with(hosts: Iterable[str], image: str) -> str | None:
    return next((host for host in hosts if inspect_image(docker_client(host), image)), None)


def _copy(source: str, target: str, image: str, report: Report) -> None:
    """Copy an image unless the target has the same layers. Ids cannot be compared: they differ between image stores."""
    giver: Any = docker_client(source)
    taker: Any = docker_client(target)
    present = inspect_image(taker, image)
    if present and present["RootFS"]["Layers"] == giver.api.inspect_image(image)["RootFS"]["Layers"]:
        return
    report(f"copying the image {image} to {address_of(target)}")
    for event in taker.api.load_image(giver.api.get_image(image)):
        if "error" in event:
            raise Unreachable(f"the image {image} cannot be copied to {address_of(target)}: {event['error']}")
