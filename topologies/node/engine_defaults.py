"""The value that a server gives to a parameter that nobody declares: its engine's default, recorded from real servers.

With it a hand-made CONFIG SET of any parameter shows, and a parameter that was taken out of the spec is set back.
"""

import json
from collections.abc import Mapping
from functools import cache

from topologies.paths import PARAMETER_LISTS


@cache
def undeclared(engine: str, version: str) -> Mapping[str, str]:
    """Default by parameter for an engine of that major.minor version; empty when it is not on record.

    Without those that the toolkit sets by itself, and those that it changes for a moment (toolchain/record_parameters.py).
    """
    source = PARAMETER_LISTS / f"{engine}-{version}.json"
    if not source.is_file():
        return {}
    known = json.loads(source.read_text())["parameters"]
    return {name: entry["default"] for name, entry in known.items() if "default" in entry}
