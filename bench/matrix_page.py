"""Compares how the workloads fared in drills on different topologies and policies: the results, and the page made from them."""

import textwrap
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from pydantic import BaseModel, ConfigDict

from topologies.drills.judge.verdict import Verdict
from topologies.drills.workloads.judgement import harm, severity
from topologies.drills.workloads.registry import NAIVE, RECIPES, WORKLOADS

WIDTH = 130


@dataclass(frozen=True)
class Policy:
    """A way to run a topology: what differs from configs/TOPOLOGY.yaml, in a sentence and as fields of the spec."""

    name: str
    sentence: str
    spec: Mapping[str, Any] = field(default_factory=dict)


POLICIES = (
    Policy("plain", "as shipped: append-only file, synced every second; the application does not wait for replicas"),
    Policy("wait-all", "the application waits until every replica has a write (WAIT)", {"objectives": {"writes": "wait-all"}}),
    Policy("snapshots", "snapshots instead of an append-only file; nobody waits", {"persistence": {"policy": "rdb"}}),
)
WHY_NOT_BROKEN = {
    (
        "near-cache-careless",
        "cluster",
    ): "When any node fails, the client of a cluster learns the slots anew and forgets its cache.",
    ("broadcast-careless", "cluster"): "In a cluster, only subscribers of the failed node miss messages.",
    ("leaderboard-total", "cluster"): "Not played: a cluster refuses a transaction on keys in different slots.",
}
"""Naive versions that no drill breaks on a topology."""


class Result(BaseModel):
    """How one workload fared in one drill. `sentence` and `figures` are those of the drill's report."""

    model_config = ConfigDict(frozen=True)

    topology: str
    policy: str
    drill: str
    workload: str
    verdict: Verdict
    sentence: str
    figures: dict[str, float]
    date: str

    @property
    def key(self) -> tuple[str, ...]:
        return self.topology, self.policy, self.drill, self.workload

    @property
    def word(self) -> str:
        if self.verdict is Verdict.TRUE:
            return f"holds, with losses in {self.drill}" if harm(self.figures) else "holds"
        return f"**breaks** in {self.drill}" if self.verdict is Verdict.FALSE else f"unknown in {self.drill}"


class Results(BaseModel):
    """Everything that was measured, by several runs if need be."""

    machine: str
    results: tuple[Result, ...]

    def updated(self, newer: Iterable[Result]) -> "Results":
        """With newer results in place of those of the same drill and workload."""
        by_key = {result.key: result for result in (*self.results, *newer)}
        return Results(machine=self.machine, results=tuple(by_key.values()))


def worst(results: Iterable[Result]) -> Result | None:
    """The result with the worst verdict; then the one in which users lost most."""
    return max(results, key=lambda one: severity(one.verdict, one.figures), default=None)


def page(measured: Results) -> str:
    """The page as Markdown."""
    results = measured.results
    dates = sorted({result.date for result in results})
    when = " to ".join(dict.fromkeys((dates[0], dates[-1])))
    topologies = list(dict.fromkeys(result.topology for result in results))
    drills = "; ".join(
        f"{topology}: " + ", ".join(dict.fromkeys(f"`{one.drill}`" for one in results if one.topology == topology))
        for topology in topologies
    )
    lines = [
        "# Measured: every workload on every topology",
        "",
        _wrap(
            "The details behind docs/guide/choosing.md, written by `make matrix`. Each workload ran through drills on a "
            f"stack of each kind, once each ({drills}; {when}, {measured.machine}). A cell shows the worst drill, compared with "
            "what topology and policy can promise. *Holds, with losses* means that users lost something within that "
            "promise; the sentence below the table says how much."
        ),
        "",
        *(_wrap(f"- **{policy.name}**: {policy.sentence}.") for policy in POLICIES),
    ]
    for topology in topologies:
        lines += ["", f"## {topology}", "", *_recipes([result for result in results if result.topology == topology])]
    if naive := [result for result in results if result.workload in NAIVE]:
        lines += ["", "## Naive versions", "", *_naive(naive, topologies)]
    return "\n".join(lines) + "\n"


def _recipes(results: Sequence[Result]) -> Iterator[str]:
    """A table of workloads by policy, and the worst drill of each workload in a sentence."""
    policies = [policy.name for policy in POLICIES if any(result.policy == policy.name for result in results)]
    yield f"| workload | {' | '.join(policies)} |"
    yield "|---" * (len(policies) + 1) + "|"
    sentences = []
    names_by_row: dict[str, list[str]] = {}
    for name in RECIPES:
        own = [result for result in results if result.workload == name]
        cells = [worst(result for result in own if result.policy == policy) for policy in policies]
        names_by_row.setdefault(" | ".join(cell.word if cell else "not measured" for cell in cells), []).append(name)
        if found := worst(own):
            sentences.append(_wrap(f"- **{name}** ({found.policy}, {found.drill}): {found.sentence}."))
    yield from (f"| {', '.join(names)} | {row} |" for row, names in names_by_row.items())
    yield from ("", *sentences)


def _naive(results: Sequence[Result], topologies: Sequence[str]) -> Iterator[str]:
    """What broke each naive version."""
    yield "What people write first, in the same drills. A version that no drill breaks would prove that the drills see nothing."
    for name in dict.fromkeys(result.workload for result in results):
        yield from ("", f"**{name}**: {WORKLOADS[name].title}.", "")
        for topology in topologies:
            found = worst(result for result in results if (result.workload, result.topology) == (name, topology))
            reason = WHY_NOT_BROKEN.get((name, topology), "")
            if found:
                reason = "" if found.verdict is Verdict.FALSE else f" {reason}"
                yield _wrap(f"- {topology}, {found.drill}: {found.sentence}.{reason}")
            elif reason:
                yield f"- {topology}: {reason}"


def _wrap(text: str) -> str:
    indent = "  " if text.startswith("- ") else ""
    return textwrap.fill(text, WIDTH, subsequent_indent=indent, break_long_words=False, break_on_hyphens=False)
