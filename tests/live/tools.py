"""Programs that tests need in a newer version than Debian has. They come from conda-forge."""

import fcntl
import subprocess
import sysconfig
import tarfile
import tempfile
from pathlib import Path

from topologies.docker.images.image_build import find_micromamba
from topologies.paths import cache_folder

PYTHON_VERSION = sysconfig.get_python_version()


def conda_program(package: str, program: str) -> Path:
    """Install a package once into the cache, and return the path of one of its programs."""
    prefix = cache_folder() / "test-tools" / package.replace("=", "-")
    prefix.parent.mkdir(parents=True, exist_ok=True)
    with (prefix.parent / "conda.lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not (prefix / "installed").exists():
            micromamba = find_micromamba()
            assert micromamba, f"this test needs {package} from conda-forge; put micromamba on PATH"
            subprocess.run([micromamba, "create", "-qy", "-p", prefix, "-c", "conda-forge", package], check=True)
            (prefix / "installed").touch()
    return next(path for path in sorted(prefix.rglob(program)) if path.is_file())


def conda_python() -> Path:
    return conda_program(f"python={PYTHON_VERSION}", f"python{PYTHON_VERSION}")


def pack_python(target: Path) -> None:
    """Write an archive with a whole Python in its folder `python`."""
    with tarfile.open(target, "w:gz", compresslevel=0) as archive:
        for folder in ("bin", "lib"):
            archive.add(conda_python().parents[1] / folder, f"python/{folder}")


def add_python(base: str, image: str) -> None:
    """Build `image` from `base`, with Python and pip in /usr/local, where the image `python` has them."""
    dockerfile = f"""
    FROM {base}
    COPY python.tar.gz /
    RUN tar -xf /python.tar.gz -C /usr/local --strip-components 1 \\
        && rm -rf /python.tar.gz /usr/local/bin/pip* /usr/local/lib/python*/site-packages/pip* \\
        && python3 -m ensurepip --default-pip
    """
    with tempfile.TemporaryDirectory() as folder:
        pack_python(Path(folder, "python.tar.gz"))
        Path(folder, "Dockerfile").write_text(dockerfile)
        subprocess.run(["docker", "build", "--quiet", "--tag", image, folder], check=True)
