"""Stand-ins for the official images: the servers of the built images, with all that the official Dockerfiles set.

docs/guide/engines.md lists those settings. The entrypoint fails on purpose, because the toolkit must never run it.
"""

import contextlib
import os
import secrets
import shutil
import socket
import subprocess
from collections.abc import Iterator
from pathlib import Path

from docker.errors import APIError

from tests.live.harness import build_image, engine
from tests.waiting import wait_until
from topologies.spec.engine_versions import version_key

MODULE = "/usr/local/lib/redis/modules/tally.so"
FIRST_WITHOUT_VOLUME = (8, 6)
DOCKERFILE = """
FROM redis-topologies/node:{name}-{version} AS rearranged
USER root
COPY modules {modules}
COPY rearrange.sh /
RUN sh -eu /rearrange.sh {name} {user_id} && rm /rearrange.sh

FROM scratch
COPY --from=rearranged / /
ENV {variable}={version}.0
{volume}
WORKDIR /data
ENTRYPOINT ["docker-entrypoint.sh"]
EXPOSE 6379
CMD ["{name}-server"]
"""
"""The second stage drops the user, the label and the PATH of the built image."""
REARRANGE = """
name=$1 user_id=$2
mkdir /tmp/programs
for program in server cli benchmark; do cp -L "$(command -v "$name-$program")" /tmp/programs; done
rm -f /usr/bin/"$name"-* /usr/local/bin/"$name"-*
mv /tmp/programs/* /usr/local/bin && rmdir /tmp/programs
cd /usr/local/bin
[ ! -d /opt/conda/lib ] || ln -s /opt/conda/lib/*.so* ../lib
for program in check-aof check-rdb sentinel; do ln -s "$name-server" "$name-$program"; done
printf '%s\\n' '#!/bin/sh' 'echo "this entrypoint must not run" >&2' 'exit 1' > docker-entrypoint.sh
chmod 755 docker-entrypoint.sh

dpkg --purge --force-depends procps iproute2
groupmod --gid "$user_id" "$name"
usermod --uid "$user_id" --home "/home/$name" --shell /bin/sh "$name"
rmdir /config
chown "$name:$name" /data
chmod 755 /data

if [ "$name" = valkey ]; then
    for program in valkey-*; do ln -s "$program" "redis-${program#valkey-}"; done
    install -d -o valkey -g valkey /run/valkey
    chmod 1777 /data /run/valkey
fi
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


def build_stand_in(folder: Path, tag: str, name: str, version: str, *, has_module=False, user_id=999) -> None:
    build_image(f"{name}-{version}")
    context = folder / "context"
    (context / "modules").mkdir(parents=True)
    if has_module:
        source = Path(__file__).with_name("tally_module.c")
        subprocess.run(["cc", "-shared", "-fPIC", "-o", context / "modules" / Path(MODULE).name, source], check=True)
    has_volume = name == "redis" and version_key(version) < FIRST_WITHOUT_VOLUME
    dockerfile = DOCKERFILE.format(
        name=name,
        version=version,
        user_id=user_id,
        modules=Path(MODULE).parent,
        variable=f"{name.upper()}_VERSION",
        volume="VOLUME /data" if has_volume else "",
    )
    (context / "Dockerfile").write_text(dockerfile)
    (context / "rearrange.sh").write_text(REARRANGE)
    engine().images.build(path=str(context), tag=tag, rm=True, network_mode="none", labels={"stand-in": tag})


@contextlib.contextmanager
def local_stand_in(folder: Path, name: str, version: str) -> Iterator[str]:
    """The name of a stand-in that the Docker engine has."""
    tag = f"t-official/{name}:{secrets.token_hex(4)}"
    build_stand_in(folder, tag, name, version)
    try:
        yield tag
    finally:
        engine().images.remove(tag, force=True)


@contextlib.contextmanager
def official_image(folder: Path, version: str, *, has_module=False, by_digest=False, user_id=999) -> Iterator[str]:
    """The name of a stand-in for Redis that only a registry on loopback has. Its tag does not tell its version."""
    client = engine()
    folder.mkdir(parents=True, exist_ok=True)
    with local_registry(folder) as address:
        repository = f"{address}/t-official/redis"
        name = f"{repository}:stand-in"
        build_stand_in(folder, name, "redis", version, has_module=has_module, user_id=user_id)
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
