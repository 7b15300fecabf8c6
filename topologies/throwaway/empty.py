"""An empty sandbox: a temporary Pulumi backend, whose stacks are removed with it, or by the next sandbox after a kill.

Everything that Pulumi creates for a stack of that backend gets the sandbox's labels, so no state is needed to remove it.
"""

import json
import secrets
import shutil
import tempfile
from collections.abc import Iterator
from contextlib import ExitStack, closing, contextmanager
from pathlib import Path

from topologies.docker.containers import owned_objects
from topologies.docker.engine.docker_client import docker_client
from topologies.spec.host_names import LOCAL_HOST
from topologies.stack.pulumi_cli.backend import local_backend
from topologies.throwaway.lease import create_lone_carrier, hold_lease
from topologies.throwaway.names import new_name
from topologies.throwaway.removal import SANDBOX, remove_sandbox
from topologies.util.user_name import user_name


@contextmanager
def empty_sandbox() -> Iterator[dict[str, str]]:
    """Yield the environment variables with which `up` and `pulumi` use the sandbox. Raises ToolkitError."""
    name = new_name(None, SANDBOX)
    labels, folder = owned_objects.labels(SANDBOX, name), folder_of(name)
    with ExitStack() as held:
        client = held.enter_context(closing(docker_client(LOCAL_HOST)))
        held.callback(remove_sandbox, client, name)
        held.enter_context(hold_lease(client, create_lone_carrier(client, labels)))
        folder.mkdir(mode=0o700)
        held.callback(shutil.rmtree, folder, ignore_errors=True)
        (folder / "backend").mkdir()
        backend = local_backend(folder / "backend")
        yield {
            "REDIS_SANDBOX": name,
            "REDIS_SANDBOX_FOLDER": str(folder),
            "PULUMI_BACKEND_URL": backend,
            "PULUMI_CONFIG_PASSPHRASE": secrets.token_hex(16),
            "XDG_STATE_HOME": str(folder / "state"),
            "USER": user_name(),
            owned_objects.ENVIRONMENT: json.dumps(labels),
            owned_objects.ONLY_FOR_BACKEND: backend,
        }


def folder_of(sandbox: str) -> Path:
    return Path(tempfile.gettempdir()) / f"redis-{sandbox}"
