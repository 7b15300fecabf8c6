"""The versions and images that a new stack gets, best first. `docker/images/engine_choice.py` takes the first that can be had."""

import os
import re
from collections.abc import Iterator
from typing import get_args

from topologies.errors import InvalidInput
from topologies.spec.engine_versions import (
    OLDEST_VERSIONS,
    TESTED,
    EngineName,
    Release,
    release,
    tested_versions,
    version_key,
    version_notes,
)
from topologies.spec.fields.engine import EngineSpec
from topologies.spec.fields.stack import Spec

DEFAULT_ENGINES = "REDIS_TOPOLOGIES_DEFAULT_ENGINES"
"""Environment variable, such as `redis-8.0,valkey-8.1`: what new stacks get in place of the newest version."""
BUILD_IMAGES = "REDIS_TOPOLOGIES_BUILD_IMAGES"
"""Environment variable: with 1, new stacks get images built from packages even where a registry answers."""
OFFICIAL_REPOSITORIES = {"redis": "redis", "valkey": "valkey/valkey"}
BUILT_REPOSITORY = "redis-topologies/node"


def official_image(server: Release) -> str:
    return f"{OFFICIAL_REPOSITORIES[server.name]}:{server.version}"


def built_image(server: Release) -> str:
    return f"{BUILT_REPOSITORY}:{server.name}-{server.version}"


def candidate_images(server: Release) -> tuple[str, ...]:
    wants_built = os.environ.get(BUILD_IMAGES, "").lower() not in ("", "0", "no", "false")
    return (built_image(server),) if wants_built else (official_image(server), built_image(server))


def candidate_releases(engine: EngineSpec) -> tuple[Release, ...]:
    """Raises InvalidInput when DEFAULT_ENGINES names something that is not tested."""
    allowed = tuple(release(engine.name, version) for version in engine.versions)
    tested = {f"{known.name}-{known.version}": known for known in TESTED}
    named = os.environ.get(DEFAULT_ENGINES, "").replace(",", " ").split()
    if unknown := [name for name in named if name not in tested]:
        raise InvalidInput(f"{DEFAULT_ENGINES} names {unknown[0]}, which is not a tested engine; use some of {', '.join(tested)}")
    return tuple(tested[name] for name in named if tested[name] in allowed) or allowed


def as_new_stack(spec: Spec) -> Spec:
    """The spec with the first candidate, for showing a plan without asking Docker."""
    server = _expected_release(spec.engine)
    engine = spec.engine.with_fields(
        name=server.name, version=server.version, image=spec.engine.image or candidate_images(server)[0]
    )
    return spec.model_copy(update={"engine": engine})


def _expected_release(engine: EngineSpec) -> Release:
    """A tag is good enough for a plan that is only shown. `up` asks the image."""
    name, version = guess_engine(engine.image or "")
    name = name or engine.name
    if not engine.is_version_open:
        return release(name, engine.version)
    if version and version_key(version) >= version_key(OLDEST_VERSIONS[name]):
        return release(name, version)
    return candidate_releases(engine if name == engine.name else EngineSpec(name=name))[0]


def guess_engine(image: str) -> tuple[EngineName | None, str]:
    """The engine and the major.minor version that the name of an image suggests; None and "" where it does not."""
    repository, _, tag = image.partition("@")[0].rpartition("/")[2].partition(":")
    name = next((known for known in get_args(EngineName) if known in repository or tag.startswith(known)), None)
    numbers = re.match(r"(?:v|redis-|valkey-)?([1-9]\d?)(?:\.(\d{1,2}))?(?!\w)", tag)
    if not numbers or not (name or numbers[2]):
        return name, ""
    if numbers[2]:
        return name, f"{numbers[1]}.{int(numbers[2])}"
    of_major = [version for version in tested_versions(name or "") if version.startswith(f"{numbers[1]}.")]
    return name, of_major[0] if of_major else f"{numbers[1]}.2"  # the last minor version of Redis 6 and Valkey 7


def has_floating_tag(image: str) -> bool:
    """Whether a tag such as `alpine` or `8` can stand for a newer version than any that is tested."""
    name, version = guess_engine(image)
    tag = image.partition("@")[0].rpartition("/")[2].partition(":")[2]
    names_minor = bool(re.match(r"\D*\d+\.\d", tag))
    return not version or (not names_minor and version_key(version) >= version_key(tested_versions(name or "redis")[0]))


def planning_notes(engine: EngineSpec) -> Iterator[str]:
    """What a plan that was made without Docker cannot know, and what is to say about its version."""
    server = _expected_release(engine)
    if engine.image and engine.is_version_open:
        yield f"`up` reads the version from the image {engine.image}; this plan assumes {server.version}"
        tagged = guess_engine(engine.image)[1]
        if tagged and tagged != server.version:
            yield f"if that image has {server.name} {tagged}, `up` refuses it: the oldest is {OLDEST_VERSIONS[server.name]}"
    elif engine.is_version_open:
        yield f"a new stack gets {server} if this machine can pull or build it; an existing stack keeps its version and image"
    yield from version_notes(server.name, server.version)
