"""Downloads from Debian's archive, with this machine's mirrors, proxy and certificates."""

import functools
import logging
import os
import re
import shutil
import subprocess
from collections.abc import Mapping
from dataclasses import dataclass
from urllib.parse import urlsplit

import requests
from requests.utils import should_bypass_proxies

from topologies.docker.images.downloads import is_temporary, proxy_variables, with_retries, without_logins
from topologies.errors import Unreachable

DEFAULT_MIRRORS = {"Debian": "http://deb.debian.org/debian", "Debian-Security": "http://deb.debian.org/debian-security"}
NO_MIRROR = "-"
CONNECT_SECONDS, TIMEOUT_SECONDS = 10, 60
DOWNLOADS_AT_ONCE = 8

log = logging.getLogger(__name__)


@dataclass(frozen=True)
class Archive:
    """Where Debian's packages come from. `settings` are the `Acquire` settings of this machine's apt, names in lower case."""

    mirror: str
    security_mirror: str
    settings: Mapping[str, str]

    def mirrors_of(self, suite: str) -> dict[str, str]:
        """The mirrors of a suite and of its security updates, by the names of those suites."""
        both = {suite: self.mirror, f"{suite}-security": self.security_mirror}
        return {name: mirror.rstrip("/") for name, mirror in both.items() if mirror != NO_MIRROR}


@functools.cache
def find_archive() -> Archive:
    """The mirrors that the environment names, else those of this machine's apt, else Debian's own."""
    targets = _output("apt-get", "indextargets", "--format", "$(LABEL) $(SITE)", "Created-By: Packages", "Component: main")
    mirrors = DEFAULT_MIRRORS | dict(re.findall(r"^(\S+) (https?://\S+)$", targets, re.MULTILINE))
    settings = re.findall(r'^Acquire::(\S+) "(.+)";$', _output("apt-config", "dump"), re.MULTILINE)
    return Archive(
        os.environ.get("DEBIAN_MIRROR") or mirrors["Debian"],
        os.environ.get("DEBIAN_SECURITY_MIRROR") or mirrors["Debian-Security"],
        {name.lower(): value for name, value in settings},
    )


def _output(*command: str) -> str:
    return subprocess.run(command, capture_output=True, text=True, check=False).stdout if shutil.which(command[0]) else ""


def download_index(mirror: str, suite: str, architecture: str) -> dict[str, bytes]:
    """The files that `apt-get update` reads, by their paths in the archive. Raises Unreachable."""
    folder, binaries = f"dists/{suite}", f"main/binary-{architecture}"
    release = download(f"{mirror}/{folder}/InRelease")
    text = release.decode(errors="replace")
    listed = re.findall(rf"^ ([0-9a-f]{{64}}) +\d+ {binaries}/(Packages\.[gx]z)$", text, re.MULTILINE)
    if not listed:
        raise Unreachable(f"{without_logins(mirror)} lists no packages of {suite}; DEBIAN_MIRROR names another archive")
    digest, name = next((entry for entry in listed if entry[1].endswith("xz")), listed[0])
    try:  # by hash first: a cache may serve a stale list under the plain name
        packages = download(f"{mirror}/{folder}/{binaries}/by-hash/SHA256/{digest}")
    except Unreachable:
        packages = download(f"{mirror}/{folder}/{binaries}/{name}")
    return {f"{folder}/InRelease": release, f"{folder}/{binaries}/{name}": packages}


def download(url: str) -> bytes:
    """Raises Unreachable."""
    return with_retries(lambda: _get(url), log.info)


def _get(url: str) -> bytes:
    try:
        response = requests.get(url, timeout=(CONNECT_SECONDS, TIMEOUT_SECONDS), proxies=_proxies(url))
        response.raise_for_status()
    except requests.RequestException as error:
        if error.response is not None:
            reason = f"HTTP {error.response.status_code}"
        else:  # the text may hold the password of a proxy
            is_busy = is_temporary(str(error)) and not isinstance(error, requests.Timeout)
            reason = type(error).__name__ + (", try again later" if is_busy else "")
        raise Unreachable(f"{without_logins(url)} cannot be downloaded ({reason}); DEBIAN_MIRROR names another archive") from None
    return response.content


def _proxies(url: str) -> dict[str, str]:
    """apt's proxy, else Docker's. Empty leaves the choice to the environment."""
    parts, apt, docker = urlsplit(url), find_archive().settings, proxy_variables()
    if should_bypass_proxies(url, None) or should_bypass_proxies(url, docker.get("no_proxy")):
        return {}
    setting = f"{parts.scheme}::proxy"
    proxy = apt.get(f"{setting}::{parts.hostname}") or apt.get(setting) or docker.get(f"{parts.scheme}_proxy")
    return {parts.scheme: "" if proxy in ("DIRECT", "false") else proxy} if proxy else {}
