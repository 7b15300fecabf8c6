"""Carries the consent of `up --accept-loss` to the Pulumi program and its providers. It is never stored."""

import os
from collections.abc import Mapping
from typing import Any

VARIABLE = "REDIS_TOPOLOGIES_ACCEPT_LOSS"
ALL_STACKS = "*"


def has_consent(stack: str, variables: Mapping[str, str] = os.environ) -> bool:
    """Whether this update may lose data of the stack. The command passes the variables that it gives to Pulumi."""
    return variables.get(VARIABLE) in (stack, ALL_STACKS)


def with_consent(inventory: dict[str, Any]) -> dict[str, Any]:
    """The inventory with `change.accept_loss` set, if the user has run `up --accept-loss`. The state keeps it without."""
    if not has_consent(inventory["stack"]):
        return inventory
    spec = inventory["spec"]
    return {**inventory, "spec": {**spec, "change": {**spec.get("change", {}), "accept_loss": True}}}
