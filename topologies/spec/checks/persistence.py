"""Persistence: snapshots and append-only files."""

from collections.abc import Iterator

from topologies.spec.fields.stack import Spec
from topologies.spec.problems import NO_VALUE, SpecFinding, warn


def persistence(spec: Spec) -> Iterator[SpecFinding]:
    """Sections for a kind of persistence that is not used."""
    unused = {"rdb": not spec.uses_rdb, "aof": not spec.uses_aof}
    for section in ("rdb", "aof"):
        if unused[section] and section in spec.persistence.model_fields_set:
            yield warn(
                f"persistence.{section}",
                NO_VALUE,
                f"has no effect with persistence.policy {spec.persistence.policy}",
                f"use persistence.policy {section} or both, or remove the section",
                "persistence.policy",
            )
