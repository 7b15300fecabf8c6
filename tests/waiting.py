"""Tests wait as `verify` does: for a named condition, with a deadline that only a hang reaches."""

from topologies.verify.waiting import wait_until

__all__ = ["wait_until"]
