"""Durations as users write them: 90s, 1h30m, 500ms, 30 days."""

import re
from fractions import Fraction

_SHORT_UNITS = {"d": 86400, "h": 3600, "m": 60, "s": 1}
_UNITS = {
    name: Fraction(seconds)
    for names, seconds in (
        ("ms msec millisecond milliseconds", "0.001"),
        ("s sec secs second seconds", "1"),
        ("m min mins minute minutes", "60"),
        ("h hr hrs hour hours", "3600"),
        ("d day days", "86400"),
        ("w week weeks", "604800"),
        ("y year years", "31536000"),
    )
    for name in names.split()
}
_PART = r"([0-9]{1,9}(?:\.[0-9]{1,9})?)\s*([a-zA-Z]+)\s*"
DURATION_PATTERN = f"^(?:{_PART})+$"
SHORT_PATTERN = r"^([0-9]{1,6})([smhd])$"


def parse_duration(text: str) -> Fraction | None:
    """The exact seconds in a duration; None for other text, and for `3M`, which may be minutes or months."""
    if not re.fullmatch(DURATION_PATTERN, text.strip()):
        return None
    parts = re.findall(_PART, text)
    if any(unit == "M" or unit.lower() not in _UNITS for _, unit in parts):
        return None
    return sum((Fraction(number) * _UNITS[unit.lower()] for number, unit in parts), Fraction())


def short_form(text: str) -> str:
    """A duration as it is stored: 1h30m -> 90m. Text that has no such form is returned unchanged."""
    seconds = parse_duration(text)
    if seconds is None or re.fullmatch(SHORT_PATTERN, text):
        return text
    return next((f"{seconds // size}{unit}" for unit, size in _SHORT_UNITS.items() if seconds % size == 0), text)


def seconds_of(text: str) -> int:
    """The whole seconds in a duration; raises ValueError with what is allowed."""
    seconds = parse_duration(text)
    if seconds is None or seconds.denominator != 1:
        raise ValueError(f"{text!r} is no duration; write a number and s, m, h or d, for example 1h or 90d")
    return int(seconds)


def words_of(seconds: float) -> str:
    """About how long, for people: 5400 -> 90 min."""
    for unit, name, longest in ((1, "s", 120), (60, "min", 120), (3600, "h", 48)):
        if seconds < unit * longest:
            return f"{seconds / unit:.0f} {name}"
    return f"{seconds / 86400:.0f} days"
