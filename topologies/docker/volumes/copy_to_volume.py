"""Copies text files to a volume, through a container that is never started.

Keep its imports light: every first `pulumi up` loads it.
"""

import io
import tarfile
import time
from collections.abc import Mapping
from pathlib import PurePosixPath

from docker.errors import DockerException

from topologies.docker.containers import owned_objects
from topologies.docker.containers.container import ContainerDescription, Mount, temporary_container
from topologies.docker.engine.docker_client import docker_client
from topologies.errors import CheckFailed
from topologies.spec.host_names import LOCAL_HOST

VOLUME_WRITER = "volume-writer"
"""Purpose of the containers that this module creates."""
FOLDER = "/target"
READABLE, FOLDER_MODE = 0o444, 0o755
"""World-readable, because the server's uid varies by image. Only root and the stack's containers can access its volumes."""


def copy_to_volume(stack: str, volume: str, image: str, files: Mapping[str, str], host: str = LOCAL_HOST) -> None:
    """Write `files`, by their path on a volume of `stack`, all in one request. `image` is any image of the engine.

    Folders are made where they are missing, and other files stay. `host` is that of `docker_client`. Raises CheckFailed.
    """
    client = docker_client(host)
    writer = ContainerDescription(
        image=image,
        command=["true"],
        labels=owned_objects.labels(VOLUME_WRITER, stack),
        mounts=[Mount(volume, FOLDER, writable=True)],
    )
    try:
        with temporary_container(client, writer) as container:
            container.put_archive(FOLDER, archive(files))
    except DockerException as error:
        raise CheckFailed(f"files cannot be copied to the volume {volume}: {error}; run the same command again") from None
    finally:
        client.close()


def archive(files: Mapping[str, str], mode: int = READABLE) -> bytes:
    """A tar archive of `files` by path, with their folders."""
    buffer, now = io.BytesIO(), int(time.time())
    folders = {str(parent) for path in files for parent in PurePosixPath(path).parents if parent.name}
    with tarfile.open(fileobj=buffer, mode="w") as made:
        for folder in sorted(folders):
            entry = tarfile.TarInfo(folder)
            entry.type, entry.mode, entry.mtime = tarfile.DIRTYPE, FOLDER_MODE, now
            made.addfile(entry)
        for path, text in sorted(files.items()):
            data = text.encode()
            entry = tarfile.TarInfo(path)
            entry.size, entry.mode, entry.mtime = len(data), mode, now
            made.addfile(entry, io.BytesIO(data))
    return buffer.getvalue()
