"""Gets a node image of an engine version: the official one where a registry answers, else one built from packages."""

from collections.abc import Iterable, Mapping, Sequence
from typing import Any

from topologies.docker.images.downloads import carry_over, is_temporary, is_unanswered
from topologies.docker.images.image_facts import ImageFacts, read_facts
from topologies.docker.images.provide import provide_image, provide_on_hosts, to_stderr
from topologies.errors import InvalidInput, Unreachable
from topologies.remedies import Remedy, advised
from topologies.spec.engine_candidates import candidate_images, official_image
from topologies.spec.engine_versions import Release, release, tested_versions, version_key
from topologies.stack.inventory import Engine
from topologies.util.progress import Report

Candidate = tuple[Release, str]
"""An image, and the release that it must contain."""


def candidates_of(releases: Iterable[Release]) -> list[Candidate]:
    return [(server, image) for server in releases for image in candidate_images(server)]


def obtain(image: str, clients: Sequence[Any], addresses: Sequence[str], report: Report) -> ImageFacts:
    """Provide an image on the engines of `clients`, and return its facts.

    `addresses` are those engines' addresses; empty for a single engine. Raises Unreachable, or InvalidInput for an image that
    nodes cannot run.
    """
    if addresses:
        provide_on_hosts(addresses, image, report)
    else:
        provide_image(clients[0], image, report)
    first, *others = (read_facts(client, image) for client in clients)
    if different := next((facts for facts in others if (facts.release, facts.modules) != (first.release, first.modules)), None):
        raise InvalidInput(
            advised(
                f"the image {image} differs among the hosts ({first.name} {first.version}, {different.name} {different.version})",
                Remedy.DOCKER(None, "pull", image, when="on each host"),
            )
        )
    return first


def obtain_first(
    candidates: Sequence[Candidate], clients: Sequence[Any], addresses: Sequence[str], report: Report, for_stack: bool = False
) -> tuple[str, ImageFacts]:
    """Provide the first available image. If there is none, raises Unreachable with the reason for each.

    With `for_stack`, a temporary failure never falls back to another version, because a stack keeps its version.
    """
    reasons: dict[Release, list[str]] = {}
    for server, image in candidates:
        if for_stack and server not in reasons:
            _require_lasting(reasons, [known for known, _ in candidates if known not in reasons])
        try:
            facts = obtain(image, clients, addresses, report)
        except Unreachable as error:
            reasons.setdefault(server, []).append(str(error))
            continue
        if facts.release != server:
            reasons.setdefault(server, []).append(f"the image {image} contains {facts.release}")
            continue
        if reasons:
            wanted = candidates[0][0]
            difference = "which has no modules" if server == wanted else f"{server} instead of {wanted}"
            chosen = f"warning: the stack gets and keeps {image}, {difference}" if for_stack else f"using {image}"
            report(f"{chosen}, because {'; '.join(reasons[wanted])}")
        return image, facts
    raise _unavailable(reasons)


def _unavailable(reasons: Mapping[Release, Sequence[str]], fallback: Release | None = None) -> Unreachable:
    """The error with every reason, and the ways that work without the internet."""
    failures = [reason for failed in reasons.values() for reason in failed]
    lines = [f"there is no image of {' or '.join(map(str, reasons))}:", *(f"  - {reason}" for reason in failures)]
    if any(map(is_unanswered, failures)):
        lines.append("Nobody has answered. Unless the network is only down for a moment, a firewall drops this host's packets.")
    lines.append(f"{carry_over(official_image(next(iter(reasons))), is_built=False)}.")
    if fallback and fallback.debian_suite:
        lines.append(
            f"If this machine reaches a Debian mirror (DEBIAN_MIRROR), another version is built from it: {_field(fallback)}."
        )
    lines.append("Or give the Docker engine access to a registry, or name an image that it has or can pull in engine.image")
    return Unreachable("\n".join(lines))


def _require_lasting(reasons: Mapping[Release, Sequence[str]], others: Sequence[Release]) -> None:
    """Raise Unreachable if any failure is temporary, preferably suggesting a version that needs no registry or micromamba."""
    fallback = next((other for other in others if other.debian_suite), others[0])
    for wanted, failures in reasons.items():
        temporary = list(filter(is_temporary, failures))
        if any(map(is_unanswered, temporary)):
            raise _unavailable({wanted: failures}, fallback)
        if temporary:
            raise Unreachable(
                f"{wanted} is not available at the moment: {temporary[0]}. Run the command again later, or choose another "
                f"version in the spec: {_field(fallback)}"
            )


def _field(server: Release) -> str:
    return f'`engine: {{name: {server.name}, version: "{server.version}"}}`'


def engine_for(client: Any, name: str, version: str, report: Report = to_stderr) -> Engine:
    """Provide an engine that can read data of this version: the same version, else a later tested one.

    It loads all modules of its image. Raises Unreachable.
    """
    later = [tested for tested in reversed(tested_versions(name)) if version_key(tested) > version_key(version)]
    own = [release(name, version)] if version_key(version) >= version_key(tested_versions(name)[-1]) else []
    releases = [*own, *(release(name, tested) for tested in later)]
    image, facts = obtain_first(candidates_of(releases), [client], (), report)
    image_id = client.api.inspect_image(image)["Id"]
    return Engine(name=facts.name, version=facts.version, image=image, image_id=image_id, modules=facts.modules)
