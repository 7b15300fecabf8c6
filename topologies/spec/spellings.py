"""Rewrites values as people type them (`Cluster`, `tls: yes`, `30s`, `@daily`) to the one spelling that the models accept.

Files, overrides and the arguments of components all pass through here, so inventories and backups hold standard spellings only.
A value with no single meaning stays as it is: validation refuses it and shows what the user wrote.
"""

import re
from collections.abc import Callable, Mapping
from fractions import Fraction
from typing import Any

from pydantic.fields import FieldInfo

from topologies.spec.checks.backup import is_time_zone, known_time_zones
from topologies.spec.durations import parse_duration, short_form
from topologies.spec.field_paths import all_fields, choices, general_path, is_section, is_text_field, takes

_FLAGS = {
    **dict.fromkeys(("true", "yes", "y", "on", "enabled"), True),
    **dict.fromkeys(("false", "no", "n", "off", "disabled", "none"), False),
}
SHORTHANDS = {"engine": "name", "persistence": "policy", "tls": "mode"}
"""Sections that can be written as the value of their main field: `persistence: rdb`."""
_SWITCHED_CHOICES = {
    "memory.eviction": {False: "noeviction"},
    "persistence.aof.fsync": {False: "no"},
    "persistence.policy": {False: "none"},
    "restart": {False: "never"},
    "tls.mode": {False: "off", True: "required"},
}
"""What on and off mean for a field with choices, where they have one meaning."""
_SCHEDULES = {
    "hourly": "0 * * * *",
    "daily": "0 0 * * *",
    "midnight": "0 0 * * *",
    "weekly": "0 0 * * 0",
    "monthly": "0 0 1 * *",
    "yearly": "0 0 1 1 *",
    "annually": "0 0 1 1 *",
}
UNIT_SECONDS = {"milliseconds": Fraction(1, 1000), "seconds": Fraction(1), "hours": Fraction(3600)}
_NUMBER = re.compile(r"[-+]?[0-9]{1,18}(?:_[0-9]{3}){0,5}(?:\.[0-9]{1,9})?")


def standard_spelling(value: Any, path: tuple[str, ...] = ()) -> Any:
    """The value at `path` of a spec, and everything below it, in the standard spelling."""
    field = general_path(".".join(path))
    info = all_fields().get(field)
    if isinstance(value, Mapping):
        given = {name: item for name, item in value.items() if not _is_left_out(item, (*path, str(name)))}
        return {name: standard_spelling(item, (*path, str(name))) for name, item in given.items()}
    if info is None or value is None:
        return value
    if field in SHORTHANDS and not isinstance(value, list):
        return standard_spelling({SHORTHANDS[field]: value}, path)
    if is_text_field(path) and isinstance(value, int | float):
        value = str(value).lower()
    if field in _BY_FIELD:
        return _BY_FIELD[field](value)
    return _scalar(value, field, info)


def as_flag(value: object) -> bool | None:
    """Whether a value says on or off; None when it says neither."""
    return _FLAGS.get(str(value).strip().lower())


def time_unit(field: str) -> str | None:
    """The unit of a numeric field that holds a time, which its name tells; objectives are in seconds."""
    unit = "seconds" if field.startswith("objectives.") else field.rpartition("_")[2]
    return unit if unit in UNIT_SECONDS and takes(all_fields()[field], int, float) else None


def _is_left_out(value: Any, path: tuple[str, ...]) -> bool:
    """Whether this is a section whose lines are all commented out. An empty shorthand may be a forgotten value instead."""
    field = ".".join(path)
    if value is not None or field in SHORTHANDS or field not in all_fields():
        return False
    info = all_fields()[field]
    return info.default is not None and is_section(info)


def _scalar(value: Any, field: str, info: FieldInfo) -> Any:
    flag = as_flag(value)
    if takes(info, bool):
        return {"0": False, "1": True}.get(str(value), value) if flag is None else flag
    word = str(value).strip().lower().replace("_", "-")
    if word in choices(info):
        return word
    if flag is not None and field in _SWITCHED_CHOICES:
        return _SWITCHED_CHOICES[field].get(flag, value)
    if field.startswith("rotation.") and isinstance(value, str):
        return short_form(value)
    return as_number(value, time_unit(field)) if takes(info, int, float) else value


def as_number(value: Any, unit: str | None = None) -> Any:
    """A number in quotes, a whole number with decimals, or a duration, as a plain number of `unit`."""
    if isinstance(value, float) and value.is_integer():
        return int(value)
    if not isinstance(value, str):
        return value
    if _NUMBER.fullmatch(value.strip()):
        number = Fraction(value)
    elif unit and (seconds := parse_duration(value)) is not None:
        number = seconds / UNIT_SECONDS[unit]
    else:
        return value
    return int(number) if number.denominator == 1 else float(number)


def _save_points(value: Any) -> Any:
    """Also as redis.conf writes them, `3600 1 300 100`, or with one such pair per item of a list."""
    if isinstance(value, str) and (words := value.split()):
        value = [words[start : start + 2] for start in range(0, len(words), 2)]
    if not isinstance(value, list):
        return value
    points = (point.split() if isinstance(point, str) else point for point in value)
    return [
        [as_number(point[0], "seconds"), as_number(point[1])] if isinstance(point, list) and len(point) == 2 else point
        for point in points
    ]


def _schedule(value: Any) -> Any:
    return _SCHEDULES.get(str(value).strip().lower().removeprefix("@"), value)


def _time_zone(value: Any) -> Any:
    if not isinstance(value, str) or is_time_zone(value):
        return value
    return next((zone for zone in known_time_zones() if zone.lower() == value.strip().lower()), value)


def _host_name(value: Any) -> Any:
    if not isinstance(value, str):
        return value
    return None if as_flag(value) is False else value.strip().lower().removesuffix(".")


def _optional_section(value: Any) -> Any:
    flag = as_flag(value)
    if flag is None:
        return value
    return {} if flag else None


_BY_FIELD: Mapping[str, Callable[[Any], Any]] = {
    "backup.rehearsal": _schedule,
    "backup.schedule": _schedule,
    "backup.time_zone": _time_zone,
    "endpoint": _optional_section,
    "monitoring": _optional_section,
    "network.announce": _host_name,
    "endpoint.name": _host_name,
    "persistence.rdb.save": _save_points,
}
