"""What a server has made of the declared parameters and users, where that differs from their text."""

from collections.abc import Mapping
from dataclasses import dataclass, field


@dataclass(frozen=True)
class Interpretation:
    """The inventory has these in place of what the spec says, so that nodes are compared with what a server really does.

    `parameters` are values as CONFIG GET shows them, and `users` rules with the patterns that ACL LIST shows.
    """

    parameters: Mapping[str, str] = field(default_factory=dict)
    users: Mapping[str, str] = field(default_factory=dict)


AS_WRITTEN = Interpretation()
