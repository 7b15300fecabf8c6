"""Why a scratch server could not load a snapshot: only the snapshot itself counts against a backup."""

from types import SimpleNamespace
from typing import Any

import pytest

from topologies.data.scratch_log import explain_exit
from topologies.errors import InvalidInput, ToolkitError, Unreachable


@pytest.mark.parametrize(
    ("code", "log", "kind"),
    [
        (1, "# Short read or OOM loading DB. Unrecoverable error, aborting now.", InvalidInput),
        (1, "# Wrong signature trying to load DB from file", InvalidInput),
        (1, "# Fatal error: can't open the append log file: No space left on device", Unreachable),
        (134, "# Out Of Memory allocating 1048576 bytes! Fatal error", Unreachable),
        (137, "* Loading RDB", Unreachable),
    ],
)
def test_what_the_machine_lacks_is_no_damage(code: int, log: str, kind: type[ToolkitError]) -> None:
    container: Any = SimpleNamespace(
        name="scratch", attrs={"State": {"ExitCode": code}}, logs=lambda **_: f"1:M * ready\n{log}\n".encode()
    )
    assert type(explain_exit(container, None)) is kind
