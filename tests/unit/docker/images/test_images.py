"""What images are built from, and when an image is pulled, built or left alone."""

import io
import re
import tarfile
from unittest.mock import MagicMock

import pytest
from docker.errors import APIError, ImageNotFound

from topologies.docker.images import image_build
from topologies.docker.images import provide as images
from topologies.docker.images.debian_root import base_packages
from topologies.docker.images.downloads import without_logins
from topologies.docker.images.image_recipes import AGENT_LIBRARIES, recipe_of
from topologies.docker.images.provide import provide_image
from topologies.errors import Unreachable
from topologies.plan.nodes import CLIENT_IMAGE

INDEX = """\
Package: apt
Depends: libc (>= 2) , gpgv | sqv, absent | keyring:any

Package: mawk
Provides: awk

Package: base-files
Essential: yes
Pre-Depends: awk

Package: libc

Package: gpgv

Package: sqv

Package: keyring

Package: other
"""


def engine(*present):
    def inspect(name):
        if name not in present:
            raise ImageNotFound(name)
        return {"Id": name}

    client = MagicMock()
    client.api.inspect_image.side_effect = inspect
    return client


def test_the_base_system_is_the_essential_packages_and_apt_with_their_dependencies():
    assert [package["Package"] for package in base_packages(INDEX)] == ["apt", "mawk", "base-files", "libc", "gpgv", "keyring"]


def test_every_library_is_pinned_with_hashes():
    locked = image_build.locked(image_build.REQUIREMENTS.read_text(), AGENT_LIBRARIES)
    assert sorted(re.findall(r"^([\w-]+)==\S+ \\\n +--hash", locked, re.MULTILINE)) == sorted(AGENT_LIBRARIES)


def test_debian_comes_before_conda_forge_and_other_images_have_no_recipe():
    assert "valkey-server" in recipe_of("redis-topologies/node:valkey-9.1").packages
    assert not recipe_of("redis-topologies/node:redis-8.0").needs_conda
    assert recipe_of("redis-topologies/node:redis-8.10").server.version == "8.10"
    assert recipe_of("redis:8.8") is recipe_of("redis-topologies/node:mine") is None


@pytest.mark.parametrize("image", ["redis:8.8", CLIENT_IMAGE])
def test_an_image_that_is_there_is_left_alone(image):
    client = engine(image)
    provide_image(client, image)
    assert [call[0] for call in client.method_calls] == ["api.inspect_image"]


def test_a_pull_that_fails_half_way_is_an_error():
    client = engine()
    client.api.pull.return_value = [{"status": "Pulling"}, {"error": "no space left on device"}]
    with pytest.raises(Unreachable, match="cannot be pulled: no space left"):
        provide_image(client, f"host:5000/redis@sha256:{'0' * 64}", [].append)
    assert client.api.pull.call_args.args == ("host:5000/redis", f"sha256:{'0' * 64}")


def test_without_micromamba_nothing_is_downloaded_for_a_version_that_debian_lacks(monkeypatch):
    monkeypatch.setattr(image_build, "find_micromamba", lambda: None)
    client = engine()
    with pytest.raises(Unreachable, match=r"Debian has no redis 8\.8, .* needs micromamba"):
        provide_image(client, "redis-topologies/node:redis-8.8")
    client.api.pull.assert_not_called()


def test_the_password_of_a_mirror_is_not_shown():
    assert without_logins("Err:1 https://me:se@cret@mirror.example/debian trixie") == "Err:1 https://mirror.example/debian trixie"


def test_the_server_owns_the_data_folder_and_nothing_else_changes():
    file = io.BytesIO()
    with tarfile.open(fileobj=file, mode="w") as archive:
        for name in ("config", "data", "usr/data"):
            entry = tarfile.TarInfo(name)
            entry.type, entry.mtime = tarfile.DIRTYPE, 1.5  # needs an extended header
            archive.addfile(entry)
    image_build.give_data_folder_to_server(file)
    file.seek(0)
    with tarfile.open(fileobj=file) as archive:
        assert [(entry.name, entry.uid) for entry in archive] == [("config", 0), ("data", 999), ("usr/data", 0)]


class Host:
    """An engine without a registry. `images` are layers by name; ids differ from host to host, as between image stores."""

    def __init__(self, images, architecture="amd64"):
        self.images, self.architecture, self.api, self.loaded = images, architecture, self, 0

    def version(self):
        return {"Arch": self.architecture}

    def inspect_image(self, name):
        if name not in self.images:
            raise ImageNotFound(name)
        return {"Id": id(self), "RootFS": {"Layers": self.images[name]}}

    def get_image(self, name):
        return {name: self.images[name]}

    def load_image(self, saved):
        self.images |= saved
        self.loaded += 1
        return []

    def pull(self, *_, **__):
        raise APIError("no registry")


def provide(monkeypatch, image, **hosts):
    monkeypatch.setattr(images, "docker_client", hosts.get)
    images.provide_on_hosts([name for name in hosts if name != "local"], image, [].append)


def test_a_built_image_is_copied_only_to_hosts_with_another_build(monkeypatch):
    same, other, empty = Host({CLIENT_IMAGE: ["new"]}), Host({CLIENT_IMAGE: ["old"]}), Host({})
    provide(monkeypatch, CLIENT_IMAGE, local=Host({CLIENT_IMAGE: ["new"]}), a=same, b=other, c=empty)
    assert (same.loaded, other.images, empty.images) == (0, same.images, same.images)


def test_a_machine_without_the_image_takes_that_of_the_hosts_and_builds_no_other(monkeypatch):
    empty = Host({})
    provide(monkeypatch, CLIENT_IMAGE, local=Host({}), a=empty, b=Host({CLIENT_IMAGE: ["running"]}))
    assert empty.images == {CLIENT_IMAGE: ["running"]}


def test_a_host_that_cannot_pull_gets_a_copy_of_its_own_architecture(monkeypatch):
    empty, local = Host({}), Host({"redis:8.8": ["arm"]}, "arm64")
    with pytest.raises(Unreachable, match=r"^a: the image redis:8\.8 cannot be pulled"):
        provide(monkeypatch, "redis:8.8", local=local, a=empty)
    provide(monkeypatch, "redis:8.8", local=local, a=empty, b=Host({"redis:8.8": ["amd"]}))
    assert empty.images == {"redis:8.8": ["amd"]}
