"""Writes characters that a terminal must not get as escapes."""

import re

_CONTROL = re.compile("[\x00-\x08\x0b\x0c\x0e-\x1f\x7f-\x9f\u202a-\u202e\u2066-\u2069]")
"""Characters that a terminal would act on: escape sequences, and changes of the writing direction."""


def printable(text: str) -> str:
    """The text with its control characters written as escapes, such as `\\x1b`."""
    return _CONTROL.sub(lambda found: escaped(found[0]), text)


def escaped(letter: str) -> str:
    return letter.encode("unicode_escape").decode()
