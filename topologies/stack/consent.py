"""Carries the consent of `up --accept-loss` to the Pulumi program and its providers. It is never stored."""

import os
from collections.abc import Mapping

VARIABLE = "REDIS_TOPOLOGIES_ACCEPT_LOSS"
ALL_STACKS = "*"


def has_consent(stack: str, variables: Mapping[str, str] = os.environ) -> bool:
    """Whether this update may lose data of the stack. The command passes the variables that it gives to Pulumi."""
    return variables.get(VARIABLE) in (stack, ALL_STACKS)
