"""Which generations of a secret are valid after one more update. Pure.

Every `up` waits for this module, so it imports no library.
"""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any


@dataclass(frozen=True)
class Generations:
    """The generations of a secret that are valid, and the one that nodes and applications are given."""

    valid: frozenset[int]
    in_use: int


def next_generations(known: Generations, wanted: Mapping[str, Any] | None) -> Generations:
    """What one update may change; `wanted` is a `rotation_phases.instruction`, None when nothing was ever rotated.

    It takes one step at most, so nobody is locked out, whatever the configuration says: a secret is used only when an earlier
    update has made it valid, and the old one is retired only when the new one is in use.
    """
    newest = max(known.valid) if wanted is None else int(wanted["generation"])
    if wanted is None or newest < max(known.valid):
        return known
    if newest not in known.valid:
        return Generations(known.valid | {newest}, known.in_use)
    if known.in_use != newest:
        return known if wanted["phase"] == "accept" else Generations(known.valid, newest)
    return Generations(frozenset({newest}), newest) if wanted["phase"] == "done" else known
