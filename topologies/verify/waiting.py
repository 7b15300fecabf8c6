"""Waiting in checks: a condition that does not come true in time fails its check."""

from functools import partial

from topologies.util import waiting

wait_until = partial(waiting.wait_until, error=AssertionError)
