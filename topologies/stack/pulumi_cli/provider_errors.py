"""Carries the message of a failed dynamic provider to the user.

A provider can only fail by raising. Depending on its version, Pulumi's SDK puts a prefix or a traceback before the message, so we
mark where ours begins.
"""

import sys
from collections.abc import Iterator
from contextlib import contextmanager

from topologies.stack.pulumi_cli.failure_log import as_failure, record

MARK = "[redis-topologies] "
OPERATIONS = ("check", "diff", "create", "read", "update", "delete")


def use_plain_errors(provider: object) -> None:
    """Make the provider's operations fail with a marked message and no traceback, and record it in the failure log."""
    for name in OPERATIONS:
        setattr(provider, name, _plain_errors()(getattr(provider, name)))


def provider_message(diagnostic: str) -> str:
    """Our message in one of Pulumi's diagnostics, or all of it if it is not from our providers."""
    return diagnostic.rpartition(MARK)[2]


@contextmanager
def _plain_errors() -> Iterator[None]:
    try:
        yield
    except Exception as error:
        # For plain `pulumi up`. The SDK formats the error after we return, so the limit stays for the rest of this failed update.
        sys.tracebacklimit = 0
        failure = as_failure(error)
        record(failure)
        raise RuntimeError(f"{MARK}{failure!s}") from None
