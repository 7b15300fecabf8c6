"""What every topology must pass."""

import json

from tests.live.harness import Stack

HANG_SECONDS = 120
"""The deadline of every wait. It only ends a test that hangs: the slower tiers judge how long things take."""


def assert_verified(stack: Stack) -> None:
    result = stack.script("verify", "--json")
    assert result.output, result.told()
    report = json.loads(result.output)
    assert not (failed := [check for check in report["checks"] if not check["passed"]]), failed
    assert result.code == 0 and report["passed"] > 40, result.told()
