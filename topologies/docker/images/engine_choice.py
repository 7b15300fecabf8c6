"""Resolves the engine version, image and modules that a spec leaves unspecified.

A new stack gets the best available. An existing one keeps what its nodes have recorded on their volumes.
"""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from pathlib import PurePosixPath
from typing import Any

from topologies.docker.engine.engine_state import EngineState, joined, stack_of
from topologies.docker.images.image_facts import ImageFacts
from topologies.docker.images.image_recipes import KIND_LABEL
from topologies.docker.images.module_commands import read_uncategorised
from topologies.docker.images.node_images import Candidate, candidates_of, obtain, obtain_first
from topologies.docker.images.provide import to_stderr
from topologies.docker.volumes.volume_files import parse_identity, read_files
from topologies.errors import InvalidInput
from topologies.plan.nodes import LABEL_PREFIX, MODULES_LABEL
from topologies.remedies import Remedy, advised
from topologies.spec.engine_candidates import BUILT_REPOSITORY, built_image, candidate_releases, official_image
from topologies.spec.engine_versions import UNRECORDED_VERSIONS, Release, release, version_key, version_notes
from topologies.spec.field_paths import listed
from topologies.spec.fields.engine import ALL_MODULES, EngineSpec
from topologies.spec.fields.stack import Spec
from topologies.spec.search_module import search_notes, thread_notes
from topologies.stack.consent import has_consent
from topologies.util.progress import Report


@dataclass(frozen=True)
class FormerEngine:
    """The engine that a stack's nodes last ran."""

    release: Release
    image: str
    modules: tuple[str, ...] = ()


def with_engine(
    spec: Spec, stack: str, clients: Mapping[str, Any], report: Report = to_stderr, former: FormerEngine | None = None
) -> Spec:
    """Return the spec with its engine resolved, and provide the image on every host in `clients`.

    `former` is None for a new stack. Raises Unreachable if no image is available, InvalidInput if it does not fit the spec.
    """
    declared = spec.engine
    where = list(clients.values()), [spec.hosts[name].docker for name in clients if name in spec.hosts]
    if declared.image:
        image, facts = declared.image, obtain(declared.image, *where, report)
    else:
        image, facts = obtain_first(candidates(declared, former), *where, report, for_stack=True)
    modules = settled_modules(declared.modules, image, facts, former)
    engine = declared.with_fields(name=facts.name, version=facts.release.version, image=image, modules=modules)
    engine = engine.with_exact_version(facts.version)
    _require_user(engine, facts)
    if modules:
        engine = engine.with_uncategorised(read_uncategorised(where[0][0], image, modules, spec.topology == "cluster", report))
    if former and not (spec.change.accept_loss or has_consent(stack)):
        _require_former_modules(stack, former, modules)
    settled = spec.model_copy(update={"engine": engine})
    for note in (*notes(declared, engine, facts), *search_notes(settled), *thread_notes(settled)):
        report(note)
    return settled


def candidates(declared: EngineSpec, former: FormerEngine | None) -> list[Candidate]:
    """The images that a stack may get when its spec names none, best first."""
    if former is None or former.release.name != declared.name or not declared.allows(former.release.version):
        return candidates_of(candidate_releases(declared))
    repository, kept = former.image.rpartition(":")[0], former.release
    same = [image for image in (official_image(kept), built_image(kept)) if image.rpartition(":")[0] == repository]
    return [(kept, image) for image in same] or candidates_of([kept])


def settled_modules(
    declared: tuple[str, ...] | None, image: str, facts: ImageFacts, former: FormerEngine | None
) -> tuple[str, ...]:
    """Each module as a path and its arguments. Raises InvalidInput for a name that the image does not have. Pure."""
    if declared is None and former:  # another image may keep them in another folder
        moved = {_file(path): path for path in facts.modules}
        return tuple(" ".join((moved.get(_file(entry), entry.split()[0]), *entry.split()[1:])) for entry in former.modules)
    by_path: dict[str, str] = {}
    for entry in (ALL_MODULES,) if declared is None else declared:
        name, *arguments = entry.split()
        if name.lower() == ALL_MODULES:
            by_path = {path: path for path in facts.modules} | by_path
        else:
            path = name if name.startswith("/") else _bundled(name, image, facts)
            by_path[path] = " ".join((path, *arguments))
    return tuple(by_path.values())


def _bundled(name: str, image: str, facts: ImageFacts) -> str:
    """Find a bundled module's path by its short name: `json` is rejson.so in one image and libjson.so in another."""
    matching = [path for path in facts.modules if _stem(path).endswith(_stem(name))]
    if len(matching) != 1:
        has = f"use {listed(map(_stem, facts.modules))}" if facts.modules else "use an official image of Redis 8"
        raise InvalidInput(
            f"engine.modules names {name}, which is {'more than one' if matching else 'no'} module of the image {image}; {has}, "
            "or give the path of a module in the image"
        )
    return matching[0]


def _file(module: str) -> str:
    return PurePosixPath(module.split(maxsplit=1)[0]).name


def _stem(module: str) -> str:
    return _file(module).lower().removesuffix(".so")


def _require_user(engine: EngineSpec, facts: ImageFacts) -> None:
    user = (engine.user or engine.name).partition(":")[0]
    if not user.isdecimal() and user not in facts.users:
        raise InvalidInput(f"the image {engine.image} has no user {user}; set engine.user to the one that owns /data in it")


def _require_former_modules(stack: str, former: FormerEngine, modules: Sequence[str]) -> None:
    if gone := [_file(module) for module in former.modules if _file(module) not in map(_file, modules)]:
        raise InvalidInput(
            advised(
                f"stack {stack} has run with {', '.join(gone)}, and a server does not load data that an absent module has "
                "written, often not even an empty snapshot; keep it in engine.modules",
                Remedy.UP_WITH_LOSS(stack, when="if it stores nothing", gives_up="that module"),
            )
        )


def notes(declared: EngineSpec, engine: EngineSpec, facts: ImageFacts) -> Iterator[str]:
    """Yield notes on a version mismatch, the version's support status and unused modules. Depends on today's date."""
    if not declared.allows(engine.version) or ("name" in declared.model_fields_set and declared.name != engine.name):
        yield f"the image {engine.image} contains {facts.release}, and that counts; correct engine.name and engine.version"
    yield from version_notes(engine.name, engine.version)
    unused = [_stem(path) for path in facts.modules if _file(path) not in map(_file, engine.modules or ())]
    if unused and declared.modules is None:
        yield (
            f"the image has modules that this stack does not load ({', '.join(unused)}); `engine.modules: all` loads them for "
            "good, replacing one node at a time, and `engine.modules: none` ends this note"
        )


def former_engine(
    spec: Spec, stack: str, clients: Mapping[str, Any], states: Sequence[EngineState], report: Report = to_stderr
) -> FormerEngine | None:
    """Read the engine that the stack last ran from its volumes; None if no node has left data.

    Running nodes take precedence over stopped ones. Among them, the newest version wins.
    """
    for is_running in (True, False):
        identities = [
            identity
            for state in states
            if (volumes := _running_volumes(stack, state) if is_running else _data_volumes(stack, state))
            for identity in _identities(spec, stack, clients[state.docker_host], state, volumes, report)
        ]
        if identities:
            return recorded_engine(spec.engine.name, identities, stack, joined(states))
    return None


def recorded_engine(declared_name: str, identities: Sequence[Mapping[str, str]], stack: str, state: EngineState) -> FormerEngine:
    """Derive the former engine from the volumes' identity files. Earlier releases recorded no image or modules. Pure."""

    def release_of(identity: Mapping[str, str]) -> Release:
        name = identity.get("engine") or declared_name
        return release(name, identity.get("version") or UNRECORDED_VERSIONS[name])

    newest = max(identities, key=lambda identity: version_key(release_of(identity).version))
    modules = max((tuple(filter(None, identity.get("modules", "").split(","))) for identity in identities), key=len)
    return FormerEngine(release_of(newest), newest.get("image") or _unrecorded_image(release_of(newest), stack, state), modules)


def _unrecorded_image(server: Release, stack: str, state: EngineState) -> str:
    """Infer the image of a stack whose volumes do not record one.

    Earlier releases used the built image. In a user's Pulumi program, they fell back to the official one.
    """
    official, built = official_image(server), built_image(server)
    if nodes := [found for found in state.containers if stack_of(found.labels) == stack and _holds_data(found.labels)]:
        is_official = all(found.image_id == state.images.get(official) or KIND_LABEL not in found.labels for found in nodes)
    else:
        is_official = official in state.images and not any(name.endswith(built) for name in state.images)
    return official if is_official else built


def _holds_data(labels: Mapping[str, str]) -> bool:
    return labels.get(f"{LABEL_PREFIX}.shard", "0") != "0"


def _data_volumes(stack: str, state: EngineState) -> list[str]:
    """The stack's data volumes, including unlabelled ones that it adopts by name."""
    return [
        volume.name
        for volume in state.volumes
        if volume.name.startswith(f"redis-{stack}-node-") and stack_of(volume.labels) in (stack, None)
    ]


def _running_volumes(stack: str, state: EngineState) -> list[str]:
    """One running node's volume per combination of image and modules, so that the cost does not grow with the stack."""
    volumes = _data_volumes(stack, state)
    kinds = {
        (found.image_id, found.labels.get(MODULES_LABEL)): volume
        for found in state.containers
        if found.running and (volume := f"{found.name}-data") in volumes
    }
    return list(kinds.values())


def _identities(
    spec: Spec, stack: str, client: Any, state: EngineState, volumes: Sequence[str], report: Report
) -> list[dict[str, str]]:
    """Read the identity files of the volumes that a server has used. Any image will do for the reader container."""
    image = next(iter(sorted(state.images, key=lambda name: BUILT_REPOSITORY not in name)), None) or spec.engine.image
    if image is None:
        image, _ = obtain_first(candidates_of(candidate_releases(spec.engine)), [client], (), report)
    elif not state.images:
        obtain(image, [client], (), report)
    texts = read_files(client, stack, volumes, image, "identity")
    without = [volume for volume, text in texts.items() if text is None]
    used = [volume for volume, text in read_files(client, stack, without, image, "server.conf").items() if text]
    return [*filter(None, map(parse_identity, texts.values())), *({} for _ in used)]
