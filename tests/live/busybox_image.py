"""An image whose shell and tools are all busybox, as in the Alpine images. The server stays the one of the node image."""

import contextlib
import shutil
from collections.abc import Iterator
from pathlib import Path

from tests.live.harness import build_image, engine

DOCKERFILE = """
FROM redis-topologies/node:{name}-{version}
USER root
COPY busybox /alpine/busybox
RUN /alpine/busybox --install -s /alpine && for program in server cli check-aof check-rdb; do \\
    ln -s "$(command -v {name}-$program)" /alpine/; done
ENV PATH=/alpine
USER {name}
"""


@contextlib.contextmanager
def busybox_image(folder: Path, name: str, version: str) -> Iterator[str]:
    busybox = shutil.which("busybox")
    assert busybox, "busybox is not installed (Debian: apt-get install busybox)"
    build_image(f"{name}-{version}")
    shutil.copy(busybox, folder)
    (folder / "Dockerfile").write_text(DOCKERFILE.format(name=name, version=version))
    tag = f"t-busybox/{name}:{folder.name}"
    engine().images.build(path=str(folder), tag=tag, rm=True, network_mode="none")
    try:
        yield tag
    finally:
        engine().images.remove(tag, force=True)
