"""The images that the toolkit builds itself, and the packages that each is made of. Pure.

An image that an engine has is never built again, because a new node image replaces nodes. So a helper image whose contents must
change gets a new tag.
"""

import re
from dataclasses import dataclass

from topologies.plan.nodes import CLIENT_IMAGE, LABEL_PREFIX
from topologies.spec.engine_candidates import BUILT_REPOSITORY
from topologies.spec.engine_versions import Release, release

BASE_REPOSITORY = "redis-topologies/debian"
MONITORING_IMAGE = "redis-topologies/monitoring:1"
ENDPOINT_IMAGE = "redis-topologies/endpoint:1"
FORWARDER_IMAGE = "redis-topologies/forwarder:1"
KIND_LABEL = f"{LABEL_PREFIX}.image"
"""On every image that the toolkit has built. Containers inherit it."""
SUITE = "trixie"
"""A Debian release pins the versions of its packages, and changes them for fixes only."""
AGENT_LIBRARIES = (
    "redis", "hiredis", "pydantic", "pydantic-core", "annotated-types", "typing-extensions", "typing-inspection", "cronsim",
)  # fmt: skip
"""What the toolkit's code imports in containers. Versions and hashes are those of requirements.txt."""
SUITE_PYTHON = "3.13"


@dataclass(frozen=True)
class Recipe:
    """Debian `packages` of a `suite`, and Python `libraries`. A `server` that the suite lacks comes from conda-forge."""

    kind: str
    suite: str = SUITE
    packages: tuple[str, ...] = ()
    libraries: tuple[str, ...] = ()
    server: Release | None = None

    @property
    def needs_conda(self) -> bool:
        return self.server is not None and not self.server.debian_suite


HELPERS = {
    CLIENT_IMAGE: Recipe(
        "client",
        packages=(
            "python3", "redis-tools", "iproute2", "iptables", "procps", "e2fsprogs", "restic", "restic-rest-server",
            "openssh-client", "ca-certificates", "tzdata",
        ),
        libraries=AGENT_LIBRARIES,
    ),
    MONITORING_IMAGE: Recipe(
        "monitoring",
        packages=("python3", "prometheus", "prometheus-alertmanager", "prometheus-redis-exporter", "ca-certificates"),
        libraries=AGENT_LIBRARIES,
    ),
    ENDPOINT_IMAGE: Recipe("endpoint", packages=("haproxy",)),
    FORWARDER_IMAGE: Recipe("forwarder", packages=("haproxy", "redis-tools", "valkey-tools")),
}  # fmt: skip


def recipe_of(image: str) -> Recipe | None:
    """None for an image that is not the toolkit's."""
    repository, _, tag = image.rpartition(":")
    if repository == BASE_REPOSITORY:
        return Recipe("base", suite=tag)
    if repository == BUILT_REPOSITORY and (named := re.fullmatch(r"(redis|valkey)-(\d+\.\d+)", tag)):
        server = release(named[1], named[2])
        own = (f"{server.name}-server", f"{server.name}-tools") if server.debian_suite else ()
        return Recipe("node", server.debian_suite or SUITE, (*own, "iproute2", "procps"), server=server)
    return HELPERS.get(image)
