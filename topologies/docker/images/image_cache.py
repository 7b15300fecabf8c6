"""Keeps built images in a folder, so that a CI job on a new Docker engine need not build them again."""

import os
import re
from pathlib import Path
from typing import Any

from docker.errors import DockerException

from topologies.util.drafts import replacing
from topologies.util.progress import Report

VARIABLE = "REDIS_TOPOLOGIES_IMAGE_CACHE"


def load_cached(client: Any, image: str, report: Report) -> None:
    """Load an image if the cache has it. A damaged file is only reported: the build that follows replaces it."""
    file = _file(client, image)
    if file is None or not file.exists():
        return
    report(f"loading the image {image} from {file.parent}")
    try:
        with file.open("rb") as archive:
            for event in client.api.load_image(archive):
                if "error" in event:
                    raise DockerException(event["error"])
    except (DockerException, OSError) as error:
        report(f"note: {file} cannot be loaded: {error}")


def store(client: Any, image: str, report: Report) -> None:
    """Write an image into the cache, if there is one. A failure is only reported, because the engine has the image."""
    file = _file(client, image)
    if file is None:
        return
    try:
        file.parent.mkdir(parents=True, exist_ok=True)
        with replacing(file) as archive:  # another job must never read half a file
            archive.writelines(client.api.get_image(image))
    except (DockerException, OSError) as error:
        report(f"note: the image {image} is not kept in {file.parent}: {error}")


def _file(client: Any, image: str) -> Path | None:
    folder = os.environ.get(VARIABLE)
    if not folder:
        return None
    return Path(folder).expanduser() / f"{re.sub('[/:]', '-', image)}-{client.version()['Arch']}.tar"
