"""The owner id of a stack that the running Pulumi program declares."""

from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pulumi

from topologies.errors import ToolkitError
from topologies.stack.ownership import backend_folder, backend_url, owner_id
from topologies.stack.recorded_owner import OwnerRecord


@contextmanager
def lasting_owner(stack: str, name: str, adopted: str | None = None) -> Iterator[str]:
    """The id of a stack: the `adopted` one, else the recorded one, else a new one from the backend and `name`.

    It is recorded only if the block ends without an error, so that an id which the engine's objects contradict does not stay.
    """
    folder = Path(pulumi.get_root_directory() or ".")
    url = backend_url(folder)
    if backend_folder(url) is not None:
        yield adopted or owner_id(name, url)
        return
    record = OwnerRecord(stack, f"{pulumi.get_organization()}/{pulumi.get_project()}/{pulumi.get_stack()}", folder)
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
    """Some programs cannot call Pulumi, such as inline ones. A wrong id harms nothing: objects with another one are refused."""
    try:
        yield
    except ToolkitError as error:
        pulumi.log.warn(f"the owner id of stack {stack} is not kept with it, so do not change the backend's URL: {error}")
