"""Chooses the engine of the scratch servers that load a backup apart from any restore."""

from contextlib import closing

from topologies.backup.repository.manifest import Manifest
from topologies.backup.restore.compatibility import engine_problem
from topologies.backup.stack_backups import StackBackups
from topologies.docker.engine.docker_client import docker_client
from topologies.docker.images.engine_choice import with_engine
from topologies.spec.host_names import LOCAL_HOST
from topologies.spec.stored import stored_spec
from topologies.stack.inventory import TemporaryEngine
from topologies.util.progress import Report


def reading_engine(backups: StackBackups, manifest: Manifest, report: Report) -> TemporaryEngine:
    """The stack's engine; or the one that made the backup, if the stack is not up or cannot read it."""
    if backups.access and not engine_problem(manifest, backups.access.inventory):
        return backups.access.inventory.temporary_engine
    spec = stored_spec(manifest.spec).model_copy(update={"hosts": {}})
    with closing(docker_client(LOCAL_HOST)) as client:
        engine = with_engine(spec, backups.stack, {LOCAL_HOST: client}, report).engine
    return TemporaryEngine(
        name=engine.name, version=manifest.version, image=str(engine.image), image_id="", modules=engine.modules or ()
    )
