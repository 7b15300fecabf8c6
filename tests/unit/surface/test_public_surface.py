"""What the last release offered keeps working: additions pass, removals, renames and other shapes of values fail."""

import pkgutil
from pathlib import Path

import pytest

from tests.unit.surface.public_surface import public_surface

RELEASED = Path(__file__).with_name("released")


def test_nothing_that_was_released_is_removed_or_renamed() -> None:
    released = {fact for file in RELEASED.glob("*.txt") for fact in file.read_text().splitlines()}
    assert "redis-topologies status --json" in released
    missing = sorted(released - public_surface())
    assert not missing, "users rely on these, so keep them working:\n" + "\n".join(missing)


@pytest.mark.parametrize(
    "entry",
    [
        "topologies.backup.agent.main:main",
        "topologies.backup.point_in_time.file_server:main",
        "topologies.monitoring.agent:main",
        "topologies.spreader.agent:main",
        "topologies.provision.program:run",
        "topologies.commands.main:main",
    ],
)
def test_a_stored_entry_point_stays(entry):
    """Containers, generated projects and installed scripts of earlier releases call these, and find the newest code there."""
    assert callable(pkgutil.resolve_name(entry))
