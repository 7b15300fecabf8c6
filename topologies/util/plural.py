"""Counts in sentences."""


def plural(count: int, noun: str) -> str:
    """`1 write`, `2 writes`, `12,345 writes`."""
    return f"{count:,} {noun}" if count == 1 else f"{count:,} {noun}s"
