"""twemproxy on loopback. It comes from Debian, pinned by its hash, and needs amd64 and libyaml."""

import hashlib
import subprocess
import tempfile
from contextlib import contextmanager
from pathlib import Path

from tests.live.loopback import LOOPBACK, free_port, listening
from topologies.docker.images.debian_archive import download, find_archive

PACKAGE = "pool/main/n/nutcracker/nutcracker_0.5.0+dfsg-2_amd64.deb"
PACKAGE_HASH = "5aa9c477e2045d098317bcdf8bf01016ea3515c51d6c52b943d1d596eec82ac7"


@contextmanager
def twemproxy(upstream_port):
    """Yield the port of a proxy in front of one server."""
    package = download(f"{find_archive().mirror.rstrip('/')}/{PACKAGE}")
    assert hashlib.sha256(package).hexdigest() == PACKAGE_HASH, f"{PACKAGE} is not the pinned package"
    port = free_port()
    with tempfile.TemporaryDirectory() as name:
        folder = Path(name)
        (folder / "package.deb").write_bytes(package)
        subprocess.run(["dpkg-deb", "--extract", "package.deb", "."], cwd=folder, check=True)
        pool = f"pool:\n  listen: {LOOPBACK}:{port}\n  redis: true\n  servers:\n    - {LOOPBACK}:{upstream_port}:1\n"
        (folder / "pool.yml").write_text(pool)
        files = ("--conf-file", folder / "pool.yml", "--output", "/dev/stderr")
        options = (*files, "--stats-addr", LOOPBACK, "--stats-port", str(free_port()))
        with listening([folder / "usr/sbin/nutcracker", *options], port):
            yield port
