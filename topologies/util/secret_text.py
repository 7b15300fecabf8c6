"""Masks secrets in text that is kept, such as the errors in a log."""

import os
import re

MASK = "***"
_SECRETS = re.compile(
    r"""
      (?<=://) [^\s/]* (?=@)                                                 # the login in a URL
    | (?<!sha256:) (?<![0-9a-f]) [0-9a-f]{64} (?![0-9a-f])                   # passwords that the toolkit generates
    | -----BEGIN\ [A-Z ]*PRIVATE\ KEY----- .*? (?: -----END\ [A-Z ]*----- | \Z )
    """,
    re.VERBOSE | re.DOTALL,
)
_ASSIGNED_SECRET = re.compile(r"""(?i)((?:password|passphrase|secret|token)\w*(?:=|["']: ?))(?:"[^"]*"|'[^']*'|[^\s,&)]+)""")
_SECRET_VARIABLE = re.compile(r"(PASSWORD|PASSPHRASE|SECRET|TOKEN|_KEY|_AUTH)$")


def masked(text: str) -> str:
    """The text without what looks like a secret, and without the secrets of this process's environment."""
    for name, value in os.environ.items():
        if len(value) > len(MASK) and _SECRET_VARIABLE.search(name):
            text = text.replace(value, MASK)
    return _ASSIGNED_SECRET.sub(rf"\1{MASK}", _SECRETS.sub(MASK, text))
