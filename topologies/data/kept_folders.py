"""Reads a folder of files that a node has kept, records what a merge has left of it, and deletes it (docs/guide/kept.md)."""

import json
import shlex
import tarfile
import tempfile
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path, PurePosixPath

from docker.errors import APIError

from topologies.data import forgotten_files
from topologies.data.forgotten_files import ForgottenFiles
from topologies.data.live_log import unpack_stream
from topologies.data.log_commands import Key
from topologies.data.lost_end import Branch
from topologies.docker.containers.node_containers import Containers
from topologies.docker.containers.revival import OWNER_LABEL
from topologies.docker.engine.stack_engines import StackEngines
from topologies.docker.volumes.copy_to_volume import archive
from topologies.docker.volumes.kept_files import KeptFiles, Verdict
from topologies.errors import CheckFailed, NotOurs, Unreachable
from topologies.stack.inventory import Inventory

CONFLICTS = "conflicts.json"
_READ_ORIGIN = 'echo "verdict $(cat verdict 2>/dev/null)"; echo "note $(cat note pinned/note 2>/dev/null | head -n 1)"'


@dataclass(frozen=True)
class Origin:
    """The replication id of kept files, and where their node has found the branch. Either may be unknown."""

    history: str = ""
    branch: Branch | None = None


@dataclass(frozen=True)
class Conflicts:
    """The keys, and the lost commands without keys, that a merge has left to a person."""

    keys: Sequence[Key]
    commands: Sequence[str]


def read_origin(owner: Inventory, kept: KeptFiles) -> Origin:
    """See `verdict_on` in topologies/node/lost_writes.sh. Before release 0.10, only the note has the history."""
    verdict, note = (line.split()[1:] for line in _run_in(owner, kept, _READ_ORIGIN).splitlines())
    match verdict:
        case [_, _, history, first, last] if first.isdecimal() and last.isdecimal():
            return Origin(history, Branch(int(first), int(last)))
    return Origin(note[0] if note else "")


def read_conflicts(owner: Inventory, kept: KeptFiles) -> Conflicts | None:
    """None if no merge has recorded any."""
    text = _run_in(owner, kept, f"[ ! -e {CONFLICTS} ] || cat {CONFLICTS}")
    if not text:
        return None
    stored = json.loads(text)
    return Conflicts([(database, bytes.fromhex(name)) for database, name in stored["keys"]], stored["commands"])


def mark_merged(owner: Inventory, kept: KeptFiles) -> None:
    """Record that the stack has the lost writes. The node may prune the folder from then on."""
    _set_verdict(owner, kept, "merged")


def mark_conflicts(owner: Inventory, kept: KeptFiles) -> None:
    """Record that only a person's decision is left, so that `status` advises no further merge."""
    _set_verdict(owner, kept, "conflicts")


def record_conflicts(owner: Inventory, kept: KeptFiles, conflicts: Conflicts) -> None:
    """Record what is left. A later merge looks at nothing else, so it cannot bring back a merged key that was deleted since."""
    stored = {"keys": [(database, name.hex()) for database, name in conflicts.keys], "commands": conflicts.commands}
    packed = archive({f"{CONFLICTS}.new": json.dumps(stored)})
    try:
        if isinstance(kept, ForgottenFiles):
            forgotten_files.put_beside(owner, kept, packed)
        else:
            _require_own(owner, kept)
            StackEngines(owner).of(owner.node(kept.node)).api.put_archive(kept.container, kept.path, packed)
    except APIError as error:
        raise CheckFailed(f"the conflicts of {kept.name} cannot be recorded: {error.explanation or error}") from None
    _run_in(owner, kept, f"[ ! -e {CONFLICTS}.new ] || mv -f {CONFLICTS}.new {CONFLICTS}")


def _set_verdict(owner: Inventory, kept: KeptFiles, verdict: Verdict) -> None:
    position = "$(cut -s -d ' ' -f 2- verdict 2>/dev/null)"
    _run_in(owner, kept, f'echo "{verdict} {position}" > verdict.new && mv verdict.new verdict')


def delete_folder(owner: Inventory, kept: KeptFiles) -> None:
    if isinstance(kept, ForgottenFiles):
        forgotten_files.run_beside(owner, kept, "rm -rf appendonlydir dump.rdb pinned")
    else:
        _require_own(owner, kept)
        Containers(owner).run(owner.node(kept.node), f"rm -rf {shlex.quote(kept.path)}")


def _run_in(owner: Inventory, kept: KeptFiles, script: str) -> str:
    """Run a script in the folder that has the verdict on these files."""
    if isinstance(kept, ForgottenFiles):
        return forgotten_files.run_beside(owner, kept, script)
    _require_own(owner, kept)
    return Containers(owner).run(owner.node(kept.node), f"cd {shlex.quote(kept.path)} && {{ {script}; }}")


def _require_own(owner: Inventory, kept: KeptFiles) -> None:
    node = owner.node(kept.node)
    found = Containers(owner).inspect(node)
    if found is not None and found["Config"]["Labels"].get(OWNER_LABEL) != owner.owner:
        raise NotOurs(f"the container {node.container} has another owner; nothing was changed in it")


def _archive(owner: Inventory, kept: KeptFiles) -> Iterator[bytes]:
    if isinstance(kept, ForgottenFiles):
        yield from forgotten_files.archive_of(owner, kept)
    else:
        yield from StackEngines(owner).of(owner.node(kept.node)).api.get_archive(kept.container, kept.path)[0]


@contextmanager
def downloaded(owner: Inventory, kept: KeptFiles) -> Iterator[Path]:
    """A copy of the folder, in one that only this user can read. The node's own files are never opened by a server."""
    with tempfile.TemporaryDirectory(prefix="redis-topologies-kept-") as temporary:
        try:
            unpack_stream(_archive(owner, kept), Path(temporary))
        except (APIError, OSError, tarfile.TarError) as error:
            raise Unreachable(
                f"the kept files {kept.name} cannot be copied to {tempfile.gettempdir()}, which TMPDIR chooses: {error}"
            ) from None
        yield Path(temporary, PurePosixPath(kept.path).name)
