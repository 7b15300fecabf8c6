"""How a long operation tells its caller what it is doing."""

from collections.abc import Callable

Report = Callable[[str], None]
"""Takes one line for the user. The caller decides where it goes: a terminal, Pulumi's output or a log."""
