"""Moments in sentences."""

from datetime import UTC, datetime


def day(moment: float) -> str:
    """A moment for people; certificates of some authorities live for hours."""
    return datetime.fromtimestamp(moment, UTC).strftime("%Y-%m-%d %H:%M UTC")
