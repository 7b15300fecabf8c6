"""Lists of keys in the output of commands."""

from collections.abc import Sequence

lazy from topologies.data.log_commands import Key

KEYS_SHOWN = 20


def key_lines(title: str, keys: Sequence[Key]) -> list[str]:
    """The first keys by name below a title; nothing without keys."""
    if not keys:
        return []
    lines = [f"  {title}:"]
    for database, name in sorted(keys)[:KEYS_SHOWN]:
        lines.append(f"    {_printable(name)} (database {database})" if database else f"    {_printable(name)}")
    if len(keys) > KEYS_SHOWN:
        lines.append(f"    and {len(keys) - KEYS_SHOWN:,} more, which --json lists")
    return lines


def keys_as_data(keys: Sequence[Key]) -> list[dict[str, int | str]]:
    return [{"database": database, "key": name.decode(errors="backslashreplace")} for database, name in sorted(keys)]


def _printable(name: bytes) -> str:
    """An application's users may choose the names of keys, so control characters must not reach a terminal."""
    text = name.decode(errors="backslashreplace")
    return "".join(character if character.isprintable() else repr(character)[1:-1] for character in text)
