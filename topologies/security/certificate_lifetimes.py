"""How long certificates live, when they are replaced, and when one that was not is worth a warning."""

from datetime import timedelta

AUTHORITY_LIFE = timedelta(days=3650)
NODE_LIFE = timedelta(days=365)
RENEW_BEFORE_DAYS = 30
"""`up` and `rotate --if-due` replace certificates that expire sooner."""
NOTICE_DAYS = 210
"""Before the end of an authority. Its successor signs at the `renewal_time`, so applications have half a year to trust it."""


def renewal_time(begins: float, expires: float) -> float:
    """When a certificate should be replaced: 30 days before it expires, or in the last third of a short life. In seconds."""
    return expires - min(RENEW_BEFORE_DAYS * 86400, (expires - begins) / 3)


def notice_time(begins: float, expires: float) -> float:
    """From when on people are told that an authority ends: `NOTICE_DAYS` before, or in the last third of a short life."""
    return expires - min(NOTICE_DAYS * 86400, (expires - begins) / 3)


def alarm_time(begins: float, expires: float) -> float:
    """From when on a certificate that was not replaced is worth a warning: half-way between `renewal_time` and its end."""
    return (renewal_time(begins, expires) + expires) / 2
