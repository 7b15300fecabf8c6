"""Completes what earlier releases have stored in Pulumi's state, so that its readers know one format. Pure.

The result is only read, and never written back. `spec/stored.py` completes the fields of a spec, which backups store, too.
"""

import json
from collections.abc import Mapping
from typing import Any

FIRST_GENERATION = "1"


def completed(stored: Mapping[str, Any]) -> dict[str, Any]:
    """Inputs or outputs of a stack's resources, with each missing value that follows from the others.

    `logins`, `pulumi_stack` and `has_revocations` stay missing, because that makes the next `up` write them.
    """
    values = dict(stored)
    values["generation"] = values.get("generation") or "0"

    inventory = values.get("inventory")
    if inventory and not values.get("spec"):
        values["spec"] = json.dumps({"topology": inventory["topology"], **inventory["spec"]})

    if values.get("passwords"):  # before rotations, each user had one password
        only = {user: {FIRST_GENERATION: password} for user, password in values["passwords"].items()}
        values["valid"] = only | (values.get("valid") or {})

    signing = values.get("authority") or {}
    if signing.get("key"):  # and the stack had one authority
        authorities = values.get("authorities") or {FIRST_GENERATION: signing}
        # Pulumi passes every number as a float, and releases up to 0.3 could store a generation in that form.
        values["authorities"] = {generation.removesuffix(".0"): authority for generation, authority in authorities.items()}
    return values
