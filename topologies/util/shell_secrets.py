"""Hides the passwords of a user's shell command, in the command itself and in what it prints."""

import os
import re
from collections.abc import Iterable
from urllib.parse import quote, quote_plus, unquote

HIDDEN = "***"
_NAME = r"[\w.-]*(?:pass(?:word|wd)?|secret|token|auth)"
"""Of an option or a variable that holds a secret."""
_WORD = r"""(?:'([^']+)'|"([^"]+)"|(?:\\?['"])?([^\s'"\\;&|)`]+))"""
_PLACES = [
    re.compile(pattern, re.IGNORECASE)
    for pattern in (
        r"://[^\s/:@]*:([^\s/]+)@",
        rf"(?:redis|valkey|keydb)-(?:cli|benchmark)\b[^;&|\n]*?\s-a\s+{_WORD}",
        rf"(?<![\w-])--{_NAME}\s+(?!-){_WORD}",
        rf"\b{_NAME}(?:_[a-z_]*key)?={_WORD}",
        rf"\b(?:requirepass|masterauth|primaryauth|sentinel-pass|auth-pass|bearer)\s+{_WORD}",
        rf"(?-i:\bAUTH)\s+{_WORD}(?:[ \t]+{_WORD})?",
        r"""\bcurl\b[^;&|\n]*?\s(?:-u|--user)\s+['"]?[^\s:]+:([^\s'"]+)""",
    )
]
_VARIABLE = re.compile(rf"\$\{{?({_NAME}\w*)", re.IGNORECASE)


def secrets_in(command: str) -> list[str]:
    """The passwords that a command shows by their place, and the values of the variables that it names like passwords."""
    found = []
    for place in _PLACES:
        for match in place.finditer(command):
            found += [word for word in match.groups() if word and not word.startswith("$")]
    found += [os.environ.get(name, "") for name in _VARIABLE.findall(command)]
    return found


def redact(text: str, secrets: Iterable[str]) -> str:
    """Replace each secret, also where it is percent-encoded as in a URL."""
    spellings: set[str] = set()
    for secret in filter(None, secrets):
        spellings.update((secret, unquote(secret), quote(secret), quote(secret, safe=""), quote_plus(secret)))
    for spelling in sorted(spellings, key=len, reverse=True):
        text = text.replace(spelling, HIDDEN)
    return text
