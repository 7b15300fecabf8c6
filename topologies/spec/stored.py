"""Reads the spec that is stored with a stack, which any release may have written."""

import json
from collections.abc import Mapping
from functools import lru_cache, reduce
from operator import getitem
from typing import Any

from pydantic import ValidationError

from topologies.errors import InvalidInput
from topologies.spec.fields.stack import Spec


def stored_spec(data: Mapping[str, Any]) -> Spec:
    """Fields that an earlier release lacked get their defaults; those of a later release are ignored. Raises InvalidInput."""
    return _parse(json.dumps(data))


@lru_cache(maxsize=16)
def _parse(text: str) -> Spec:
    data = json.loads(text)
    if isinstance(data.get("memory"), dict):  # releases up to 0.6 gave containers no room for it
        data["memory"].setdefault("fragmentation_headroom", 0.0)
    if isinstance(data.get("backup"), dict):  # Pulumi drops null values, and a missing schedule would mean a daily one
        data["backup"].setdefault("schedule", None)
    try:
        return Spec.model_validate(data)
    except ValidationError as error:
        unknown = [problem["loc"] for problem in error.errors() if problem["type"] == "extra_forbidden"]
        if not unknown:
            problems = tuple(f"{'.'.join(map(str, problem['loc']))}: {problem['msg']}" for problem in error.errors())
            raise InvalidInput(
                "this release cannot read the stack's stored spec; use the release that deployed it:", problems
            ) from None
    for *parents, name in unknown:
        del reduce(getitem, parents, data)[name]
    return _parse(json.dumps(data))
