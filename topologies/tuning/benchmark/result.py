"""The result of a benchmark, and the comparison of two: what differs by more than chance. Pure."""

import json
from dataclasses import asdict, dataclass
from statistics import median
from typing import Any, Literal

from topologies.errors import InvalidInput

Verdict = Literal["better", "worse", "no difference"]
FIGURES = {"requests_per_second": "requests/s", "p50_ms": "p50", "p99_ms": "p99", "p999_ms": "p99.9"}
"""Fields of a round, and their names for people. More is better for the first one only."""
SMALLEST_CHANGE = 0.05
"""Two runs of the same load differ by that much although nothing was changed: the machine is never the same twice."""


@dataclass(frozen=True)
class LoadSettings:
    """What was run. `rate` is in requests per second, 0 for as many as the stack answers."""

    connections: int
    rate: float
    read_share: float
    value_bytes: int
    keys: int
    processes: int
    seconds: float


@dataclass(frozen=True)
class Round:
    """One measurement. `client_load` is the part of a processor that the busiest client process used."""

    requests_per_second: float
    p50_ms: float
    p99_ms: float
    p999_ms: float
    client_load: float


@dataclass(frozen=True)
class Result:
    """All rounds of one run; `errors` counts refused requests by the first word of the error."""

    stack: str
    topology: str
    engine: str
    load: LoadSettings
    rounds: tuple[Round, ...]
    errors: dict[str, int]

    def values(self, figure: str) -> list[float]:
        return [getattr(one, figure) for one in self.rounds]

    def as_data(self) -> dict[str, Any]:
        return asdict(self)


@dataclass(frozen=True)
class Comparison:
    """One figure of two runs. `change` is the relative difference of the medians, `noise` how far rounds of one run differ."""

    figure: str
    before: float
    after: float
    change: float
    noise: float
    verdict: Verdict


def read_result(text: str, source: str) -> Result:
    """A result from the output of `--json`; raises InvalidInput."""
    try:
        data = json.loads(text)
        rounds = tuple(Round(**one) for one in data["rounds"])
        known = {name: data[name] for name in ("stack", "topology", "engine", "errors")}
        result = Result(load=LoadSettings(**data["load"]), rounds=rounds, **known)
        if not rounds or any(not isinstance(value, int | float) for name in FIGURES for value in result.values(name)):
            raise ValueError("it has no rounds")
    except (ValueError, KeyError, TypeError, AttributeError, RecursionError) as error:
        raise InvalidInput(
            f"{source} is not the result of a benchmark ({type(error).__name__}: {error}); `benchmark --json` prints one"
        ) from None
    return result


def compare(before: Result, after: Result) -> tuple[Comparison, ...]:
    """Every figure of two runs with the same load; raises InvalidInput for different loads.

    A difference counts when all rounds of one run are better than all of the other. With 5 rounds each, chance alone does that in
    less than 1 of 100 comparisons.
    """
    old, new = asdict(before.load), asdict(after.load)
    different = [f"{name} was {old[name]:g} and is {new[name]:g}" for name in old if old[name] != new[name]]
    if different:
        raise InvalidInput(f"the two runs had different loads: {', '.join(different)}; run both with the same options")
    return tuple(_compare(name, before.values(name), after.values(name)) for name in FIGURES)


def _compare(figure: str, before: list[float], after: list[float]) -> Comparison:
    old, new = median(before), median(after)
    change = (new - old) / old if old else 0.0
    noise = max((max(values) - min(values)) / 2 / (median(values) or 1) for values in (before, after))
    verdict: Verdict = "no difference"
    is_apart = max(before) < min(after) or max(after) < min(before)
    if is_apart and abs(change) >= SMALLEST_CHANGE and min(len(before), len(after)) >= 3:
        verdict = "better" if (change > 0) == (figure == "requests_per_second") else "worse"
    return Comparison(figure, old, new, change, noise, verdict)
