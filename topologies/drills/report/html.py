"""`report.html`: one page that needs nothing else. It is made from the journal alone, so it can be made again at any time."""

import json
from collections.abc import Iterable, Iterator
from functools import cache
from pathlib import Path
from typing import NamedTuple, Protocol

from jinja2 import Environment, FileSystemLoader, StrictUndefined

from topologies.drills.judge.evaluate import Repetition, is_within_budget
from topologies.drills.judge.verdict import ObjectiveResult, Verdict
from topologies.drills.report.charts import dot_chart, outage_chart
from topologies.drills.report.journal import FigureSummary, Journal, worst_workload_results
from topologies.drills.report.timeline_chart import shard_chart, workload_chart

TEMPLATES = Path(__file__).with_name("templates")
HEADLINES = {
    "met": "Every objective met",
    "measured": "Measured without objectives",
    "missed": "Objective missed",
    "unknown": "Could not tell",
    "broken": "The drill itself broke",
    "interrupted": "Interrupted",
}
ICONS = {
    "met": "M5 13l5 5L20 7",
    "missed": "M6 6l12 12M18 6L6 18",
    "unknown": "M9 9a3 3 0 1 1 4.2 2.8c-.8.4-1.2 1-1.2 2.2M12 18v.01",
    "broken": "M12 5v9M12 19v.01",
    "interrupted": "M9 6v12M15 6v12",
}
FIGURES_IN_TILES = ("writes refused", "lost", "gap on other shards", "two primaries", "time to redundancy")
_ORDER = {Verdict.FALSE: 0, Verdict.UNKNOWN: 1, Verdict.TRUE: 2}


class _Judged(Protocol):
    @property
    def verdict(self) -> Verdict: ...


class Tile(NamedTuple):
    """A figure in large type. `share` of its limit is drawn as a bar; None without a limit."""

    name: str
    value: str
    unit: str
    css: str
    share: float | None
    note: str


def worst_first[J: _Judged](judged: Iterable[J]) -> list[J]:
    return sorted(judged, key=lambda one: _ORDER[one.verdict])


def format_number(value: float, unit: str) -> str:
    if unit != "s":
        return f"{value:,.0f}"
    if value == 0:
        return "0"
    return f"{value:.3f}" if value < 1 else f"{value:.2f}"


@cache
def environment() -> Environment:
    environment = Environment(
        loader=FileSystemLoader(TEMPLATES), autoescape=True, undefined=StrictUndefined, trim_blocks=True, lstrip_blocks=True
    )
    environment.filters |= {
        "dot_chart": dot_chart,
        "number": format_number,
        "pretty": lambda value: json.dumps(value, indent=2),
        "shard_chart": shard_chart,
        "workload_chart": workload_chart,
        "worst_first": worst_first,
    }
    environment.tests["within_budget"] = is_within_budget
    return environment


def render(journal: Journal) -> str:
    """The whole page."""
    repetitions = journal.repetitions
    refused = next((figure for figure in journal.figures if figure.name == "writes refused"), None)
    with_workloads = [repetition for repetition in repetitions if repetition.uses]
    return environment().get_template("report.html").render(
        journal=journal,
        headline=HEADLINES[journal.word],
        icon=ICONS[journal.result],
        tiles=[_tile(figure, journal) for name in FIGURES_IN_TILES for figure in journal.figures if figure.name == name],
        workloads=sorted(worst_workload_results(repetitions), key=lambda result: _ORDER[result[0].verdict]),
        workload_timeline=min(with_workloads, key=lambda one: min(_ORDER[use.verdict] for use in one.uses), default=None),
        timelines=sorted((one for one in repetitions if one.drawing.get("lanes")), key=_worst_repetition_first),
        outage_chart=outage_chart(repetitions, refused.limit if refused else None),
        objectives=list(_worst_outcomes(repetitions)),
    )  # fmt: skip


def save(journal: Journal, directory: Path) -> Path:
    """Write `report.html`; raises OSError."""
    path = directory / "report.html"
    path.write_text(render(journal), encoding="utf-8")
    return path


def _worst_repetition_first(repetition: Repetition) -> tuple[int, float]:
    return _ORDER[repetition.verdict], -max((window.unavailable for window in repetition.hit), default=0.0)


def _worst_outcomes(repetitions: Iterable[Repetition]) -> Iterator[tuple[ObjectiveResult, int, int]]:
    """For each objective its worst result, the repetition of that, and how many repetitions did not meet it."""
    by_name: dict[str, list[tuple[ObjectiveResult, int]]] = {}
    for repetition in repetitions:
        for outcome in repetition.outcomes:
            by_name.setdefault(outcome.name, []).append((outcome, repetition.number))
    for outcomes in by_name.values():
        worst, number = min(outcomes, key=lambda one: (_ORDER[one[0].verdict], -(one[0].measured or 0)))
        yield worst, number, sum(outcome.verdict is not Verdict.TRUE for outcome, _ in outcomes)


def _tile(figure: FigureSummary, journal: Journal) -> Tile:
    if figure.name == "lost":
        return _lost_tile(figure, journal)
    varies = figure.least != figure.most
    notes = []
    if figure.limit:
        notes.append(f"allowed {format_number(figure.limit, 's')} s")
    if varies:
        notes.append(f"median {format_number(figure.middle, figure.unit)}, least {format_number(figure.least, figure.unit)}")
    is_over = figure.limit is not None and figure.most > figure.limit
    return Tile(
        name=f"{figure.name}, worst" if varies else figure.name,
        value=format_number(figure.most, figure.unit),
        unit=figure.unit,
        css="bad" if is_over else "",
        share=min(figure.most / figure.limit, 1) if figure.limit else None,
        note=", ".join(notes),
    )


def _lost_tile(figure: FigureSummary, journal: Journal) -> Tile:
    """Lost writes of all repetitions together."""
    acknowledged = next((int(sum(other.values)) for other in journal.figures if other.name == "acknowledged"), 0)
    outcomes = [outcome for repetition in journal.repetitions if (outcome := repetition.outcome("lost"))]
    worst = worst_first(outcomes)[:1]
    total = int(sum(figure.values))
    return Tile(
        name=figure.name,
        value=f"{total:,}",
        unit=figure.unit,
        css={Verdict.FALSE: "bad", Verdict.UNKNOWN: "doubt", Verdict.TRUE: ""}[worst[0].verdict] if worst else "",
        share=1.0 if total else 0.0,
        note=f"of {acknowledged:,} acknowledged" + (f"; allowed: {worst[0].limit}" if worst else ""),
    )
