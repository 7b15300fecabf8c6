"""Turns a sample of a stack into recommendations and the tables of the report. Pure."""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, replace
from typing import Any

from topologies.plan.memory import client_buffers
from topologies.spec.fields.stack import Spec
from topologies.spec.server_parameters import parameter_defaults
from topologies.tuning import key_rules, load_rules
from topologies.tuning.estimates import merged, percentile
from topologies.tuning.key_groups import KeyGroup, group_keys
from topologies.tuning.recommendation import NotMeasurable, Recommendation, is_valid_change
from topologies.tuning.samples import ShardKeys, StackSample
from topologies.util.byte_sizes import MIB, format_bytes

SLOT_STATS = "cluster-slot-stats-enabled"
LONG_STRING_BYTES, LONG_COLLECTION = 8 * MIB, 8192
"""Shorter keys are hardly ever large. Servers count them by powers of two."""


@dataclass(frozen=True)
class CommandLatency:
    """One command on all nodes: calls per second, the part of the busiest node's time, and percentiles in seconds."""

    command: str
    calls_per_second: float
    load: float
    p50: float | None
    p99: float | None
    p999: float | None


@dataclass(frozen=True)
class TuningReport:
    """The result of `advise`."""

    sample: StackSample
    recommendations: tuple[Recommendation, ...]
    not_measurable: tuple[NotMeasurable, ...]
    groups: tuple[KeyGroup, ...]
    commands: tuple[CommandLatency, ...]


def build_report(sample: StackSample, declared: Mapping[str, Any]) -> TuningReport:
    """Judge a sample of a stack; `declared` is the stack's spec as its inventory has it."""
    spec = Spec.model_validate(declared, strict=False)
    settings = parameter_defaults(spec.engine.name, spec.engine.version) | {
        name: str(value) for name, value in spec.parameters.items()
    }
    groups = group_keys(sample.shards)
    keeps_data = spec.persistence.policy != "none" or spec.replica_count > 0
    found: list[Recommendation | NotMeasurable] = [
        *key_rules.large_keys(sample),
        *load_rules.slow_commands(sample),
        *key_rules.hot_keys(sample, settings),
        *key_rules.tracked_hot_keys(sample),
        *load_rules.hot_slots(sample),
        *load_rules.uneven_load(sample),
        *load_rules.full_memory(sample),
        *key_rules.missing_expiry(groups, spec.memory.eviction),
        *key_rules.wasteful_encodings(sample, settings, keeps_data),
        *load_rules.time_series_faults(sample, spec.shard_count),
        *load_rules.disconnected_clients(sample, client_buffers(spec)),
        *_not_measurable(sample, spec, settings),
    ]
    # A recommendation holds without its spec change. A change that this spec refuses, or already has, is left out.
    possible = [one if _is_possible(one.spec, declared, settings) else replace(one, spec={}, effect="") for one in found]
    return TuningReport(
        sample=sample,
        recommendations=tuple(one for one in possible if isinstance(one, Recommendation)),
        not_measurable=tuple(one for one in possible if isinstance(one, NotMeasurable)),
        groups=groups,
        commands=tuple(_latencies(sample)),
    )


def _is_possible(changes: Mapping[str, str], declared: Mapping[str, Any], settings: Mapping[str, str]) -> bool:
    is_new = any(settings.get(path.removeprefix("parameters.")) != value for path, value in changes.items())
    return is_new and is_valid_change(declared, changes)


def _not_measurable(sample: StackSample, spec: Spec, settings: Mapping[str, str]) -> Iterator[NotMeasurable]:
    is_tracked = bool(sample.nodes) and all(node.busiest_keys is not None for node in sample.nodes)
    if not is_tracked and not spec.memory.eviction.endswith("lfu"):
        policy = {"noeviction": "volatile-lfu"}.get(spec.memory.eviction, spec.memory.eviction.partition("-")[0] + "-lfu")
        effect = (
            "volatile-lfu evicts nothing but keys with an expiry, and only when memory is full."
            if policy == "volatile-lfu"
            else ""
        )
        yield NotMeasurable("hot keys", "the server counts accesses only with an LFU policy", {"memory.eviction": policy}, effect)
    if spec.topology == "cluster" and settings.get(SLOT_STATS) == "no":
        yield NotMeasurable("hot slots", "the server does not count the work for each slot", {f"parameters.{SLOT_STATS}": "yes"})
    for shard in sample.shards:
        known = _possibly_large(shard)
        missed = [*(["large"] if known != () else []), *(["hot"] if shard.frequencies and not is_tracked else [])]
        if shard.searched_share < 1 and missed:
            wanted = sample.seconds / max(shard.searched_share, 1e-6)
            there_is = f" There is {' and '.join(known)}." if known else ""
            yield NotMeasurable(
                f"every {' and '.join(missed)} key of {shard.node}",
                f"{shard.searched:,} of {shard.keys:,} keys were searched in {sample.seconds:.0f} s, so a single one is "
                f"found with a probability of {shard.searched_share:.1%}.{there_is} --seconds {wanted:,.0f} searches all",
            )
    for node, problem in sample.unseen.items():
        yield NotMeasurable(node, problem)


def _possibly_large(shard: ShardKeys) -> tuple[str, ...] | None:
    """The longest keys that a server counts, if they may be large; None where it does not count them."""
    if shard.longest is None:
        return None
    return tuple(
        f"a string of {format_bytes(least)} or more" if kind == "string" else f"a {kind} with {least:,} elements or more"
        for kind, least in shard.longest.items()
        if least >= (LONG_STRING_BYTES if kind == "string" else LONG_COLLECTION)
    )


def _latencies(sample: StackSample) -> Iterator[CommandLatency]:
    names = {name for node in sample.nodes for name in node.commands}
    uses = {name: [(node, node.commands[name]) for node in sample.nodes if name in node.commands] for name in names}
    for name in sorted(names, key=lambda name: -sum(use.seconds for _, use in uses[name])):
        latency = merged(use.latency for _, use in uses[name])
        yield CommandLatency(
            command=name.replace("|", " "),
            calls_per_second=sum(use.calls / node.seconds for node, use in uses[name]),
            load=max(use.seconds / node.seconds for node, use in uses[name]),
            p50=percentile(latency, 0.5),
            p99=percentile(latency, 0.99),
            p999=percentile(latency, 0.999),
        )
