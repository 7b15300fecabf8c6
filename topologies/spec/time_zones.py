"""Time zones by name, and their rules as data, so that a container applies the rules of the machine that accepted the name."""

import base64
import io
import struct
import zoneinfo
from importlib import resources
from pathlib import Path

from topologies.errors import InvalidInput

UTC_RULES = struct.pack(">4s16x6llBB4s", b"TZif", 0, 0, 0, 0, 1, 4, 0, 0, 0, b"UTC")
"""A TZif file (RFC 8536) with one offset of 0 and no transitions. Slim images lack even this zone, which is the default."""


def zone_rules(name: str) -> str:
    """The rules of a time zone (a TZif file, base64) as this machine has them; raises InvalidInput when it has none."""
    files = (Path(folder, name) for folder in zoneinfo.TZPATH)
    found = next((file for file in files if file.is_file()), None)
    if found is not None:
        return base64.b64encode(found.read_bytes()).decode()
    try:  # Python looks here too on machines without time zone data of their own
        return base64.b64encode(resources.files("tzdata").joinpath("zoneinfo", name).read_bytes()).decode()
    except (ModuleNotFoundError, OSError):
        if name == "UTC":
            return base64.b64encode(UTC_RULES).decode()
        raise InvalidInput(f"this machine knows no time zone {name}; install the package tzdata (or tzdata-legacy)") from None


def time_zone(name: str, rules: str | None = None) -> zoneinfo.ZoneInfo:
    """The zone that `rules` describe; without them, the one that this machine knows by that name."""
    return zoneinfo.ZoneInfo.from_file(io.BytesIO(base64.b64decode(rules or zone_rules(name))), key=name)
