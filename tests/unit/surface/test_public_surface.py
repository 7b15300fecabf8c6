"""What a release offered keeps working: additions pass, removals, renames and other shapes of values fail."""

from pathlib import Path

from tests.unit.surface.public_surface import public_surface

RELEASED = Path(__file__).with_name("released")


def test_nothing_that_was_released_is_removed_or_renamed() -> None:
    released = {fact for file in RELEASED.glob("*.txt") for fact in file.read_text().splitlines()}
    assert "redis-topologies status --json" in released
    missing = sorted(released - public_surface())
    assert not missing, "users rely on these, so keep them working:\n" + "\n".join(missing)
