"""What every topology must pass."""

import json

from tests.live.harness import Stack

HANG_SECONDS = 120
"""The deadline of every wait. It only ends a test that hangs: the slower tiers judge how long things take."""


def assert_verified(stack: Stack) -> None:
    report = json.loads(stack.script("verify", "--json").ok().output)
    assert report["failed"] == 0 and report["passed"] > 40, report
