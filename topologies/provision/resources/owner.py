"""The owner id of a stack that the running Pulumi program declares."""

from collections.abc import Iterator
from contextlib import contextmanager

import pulumi

from topologies.errors import ToolkitError
from topologies.provision.resources.running_program import running_home
from topologies.stack.ownership import owner_id
from topologies.stack.recorded_owner import OwnerRecord


@contextmanager
def lasting_owner(stack: str, name: str, adopted: str | None = None) -> Iterator[str]:
    """The id of a stack: the `adopted` one, else the recorded one, else a new one from the backend and `name`.

    It is recorded only if the block ends without an error, so that an id which the engine's objects contradict does not stay.
    """
    home = running_home()
    url = home.workspace.backend_url
    if home.workspace.backend_folder is not None:
        yield adopted or owner_id(name, url)
        return
    record = OwnerRecord(stack, home)
    known, is_read = adopted, False
    with _only_warning(stack):
        known, is_read = adopted or record.read(), True
    owner = known or owner_id(name, url)
    yield owner
    if is_read and not pulumi.runtime.is_dry_run():
        with _only_warning(stack):
            record.write(owner)


@contextmanager
def _only_warning(stack: str) -> Iterator[None]:
    """Downgrade errors to a warning, because some programs, such as inline ones, cannot call Pulumi.

    A wrong owner id is harmless: objects with a different id are refused.
    """
    try:
        yield
    except ToolkitError as error:
        pulumi.log.warn(f"the owner id of stack {stack} is not kept with it, so do not change the backend's URL: {error!s}")
