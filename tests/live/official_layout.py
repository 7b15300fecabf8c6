"""Stand-ins for the official images, in a registry on loopback, which engines accept without TLS.

Programs in /usr/local/bin, a volume at /data, modules where the entrypoint would load them, no procps, no iproute2.
"""

import contextlib
import os
import shutil
import socket
import subprocess
from collections.abc import Iterator
from pathlib import Path

from docker.errors import APIError

from tests.live.harness import build_image, engine
from tests.waiting import wait_until

MODULE = "/usr/local/lib/redis/modules/tally.so"
DOCKERFILE = """
FROM redis-topologies/node:redis-{version}
USER root
COPY modules /usr/local/lib/redis/modules
RUN set -eu; \\
    find /usr/bin -name 'redis-*' -exec mv -t /usr/local/bin {{}} +; \\
    for program in ps pgrep pkill top free uptime vmstat ss ip netstat ifconfig; do \\
        while found=$(command -v "$program"); do rm -f "$found"; hash -r; done; done; \\
    groupmod --gid {user_id} redis; usermod --uid {user_id} redis; chown -R redis:redis /data; \\
    printf '%s\\n' '#!/bin/sh' 'echo "this entrypoint must not run" >&2' 'exit 1' > /usr/local/bin/docker-entrypoint.sh; \\
    chmod 755 /usr/local/bin/docker-entrypoint.sh
VOLUME /data
WORKDIR /data
ENTRYPOINT ["docker-entrypoint.sh"]
EXPOSE 6379
CMD ["redis-server"]
"""


def require_registry() -> str:
    """The program of Debian's docker-registry; installed when missing, since nothing else can stand in for a registry."""
    if shutil.which("docker-registry") is None:
        command = ["apt-get", "install", "-qy", "--no-install-recommends", "docker-registry"]
        done = subprocess.run(
            command, capture_output=True, text=True, check=False, env={**os.environ, "DEBIAN_FRONTEND": "noninteractive"}
        )
        assert done.returncode == 0, f"docker-registry is missing and cannot be installed: {done.stderr[-500:]}"
    program = shutil.which("docker-registry")
    assert program is not None
    return program


def free_port() -> int:
    with socket.socket() as probe:
        probe.bind(("127.0.0.1", 0))
        port: int = probe.getsockname()[1]
        return port


@contextlib.contextmanager
def local_registry(folder: Path) -> Iterator[str]:
    """Yields its address."""
    port, config = free_port(), folder / "config.yml"
    config.write_text(
        f"version: 0.1\nlog: {{level: error}}\nstorage:\n  filesystem: {{rootdirectory: {folder}/data}}\n"
        f"http:\n  addr: 127.0.0.1:{port}\n"
    )

    def missing() -> str:
        with socket.socket() as probe:
            return "" if probe.connect_ex(("127.0.0.1", port)) == 0 else (folder / "log").read_text()[-300:] or "silence"

    with (
        (folder / "log").open("w") as log,
        subprocess.Popen([require_registry(), "serve", str(config)], stdout=log, stderr=log, start_new_session=True) as process,
    ):
        try:
            wait_until("the registry", missing, 30)
            yield f"127.0.0.1:{port}"
        finally:
            process.terminate()


@contextlib.contextmanager
def official_image(folder: Path, version: str, *, has_module=False, by_digest=False, user_id=999) -> Iterator[str]:
    """The name of an image that only a registry has. Its tag does not tell its version."""
    build_image(f"redis-{version}")
    context = folder / "context"
    (context / "modules").mkdir(parents=True)
    (context / "Dockerfile").write_text(DOCKERFILE.format(version=version, user_id=user_id))
    if has_module:
        source = Path(__file__).with_name("tally_module.c")
        subprocess.run(["cc", "-shared", "-fPIC", "-o", context / "modules" / Path(MODULE).name, source], check=True)
    client = engine()
    with local_registry(folder) as address:
        repository = f"{address}/t-official/redis"
        name = f"{repository}:stand-in"
        client.images.build(path=str(context), tag=name, rm=True, network_mode="none", labels={"registry": address})
        try:
            for line in client.images.push(name, stream=True, decode=True):
                assert "error" not in line, line
            built = client.images.get(name)
            client.images.remove(built.id, force=True)
            assert not client.images.list(repository)
            name = built.attrs["RepoDigests"][0] if by_digest else name
            yield name
        finally:
            with contextlib.suppress(APIError):
                client.images.remove(name, force=True)
