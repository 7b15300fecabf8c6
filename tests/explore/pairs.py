"""Chooses scenarios so that every pair of values that fit together occurs soon. Pure.

This is the greedy method of AETG (Cohen et al., 1997): begin with a pair that has not occurred, and give each other dimension the
value that adds the most new pairs. When all pairs have occurred, it starts over with other combinations. Each spec has
its own such sequence, and its share of the scenarios.
"""

import random
from collections.abc import Iterable, Iterator, Mapping, Sequence
from functools import cache
from itertools import combinations

from tests.explore.dimensions import DIMENSIONS, LEFT_TO_CHANCE, SHARES, WEIGHTS, Choice, fit
from topologies.errors import UsageError

Value = tuple[str, str]
Pair = frozenset[Value]
Domains = Mapping[str, Sequence[str]]
"""The values that each dimension can still have."""
DECISIVE_FIRST = tuple(dict.fromkeys(("spec", "topology", "replicas", "command", "accident", "target", *DIMENSIONS)))
"""Backtracking begins with the dimensions that rule out most."""


def pairs_of(choice: Choice) -> set[Pair]:
    return set(map(frozenset, combinations([value for value in choice.items() if value[0] not in LEFT_TO_CHANCE], 2)))


def restricted(only: Mapping[str, Sequence[str]]) -> Domains:
    """All dimensions, some with fewer values. Raises UsageError if no scenario has them."""
    for name, values in only.items():
        if name not in DIMENSIONS:
            raise UsageError(f"there is no dimension {name}; use one of {', '.join(DIMENSIONS)}")
        if unknown := [value for value in values if value not in DIMENSIONS[name]]:
            raise UsageError(f"{name} has no value {unknown[0]}; use one of {', '.join(DIMENSIONS[name])}")
    domains = {name: [value for value in values if value in only.get(name, values)] for name, values in DIMENSIONS.items()}
    if _completed(domains) is None:
        raise UsageError("these values do not fit together; see NEEDS in tests/explore/dimensions.py")
    return domains


def possible_pairs(domains: Domains = DIMENSIONS) -> set[Pair]:
    """The pairs that at least one valid scenario has."""
    return set().union(*(_possible(tuple((name, tuple(values)) for name, values in one.items())) for one in _by_spec(domains)))


def _by_spec(domains: Domains) -> list[Domains]:
    return [narrowed for spec in domains["spec"] if _completed(narrowed := _with(domains, ("spec", spec)))]


@cache
def _possible(hashable: tuple) -> set[Pair]:
    domains = dict(hashable)
    values = [(name, value) for name in domains if name not in LEFT_TO_CHANCE for value in domains[name]]
    found: set[Pair] = set()
    for first, second in combinations(values, 2):
        is_open = first[0] != second[0] and frozenset((first, second)) not in found and fit(first, second)
        if is_open and (choice := _completed(_with(_with(domains, first), second))):
            found |= pairs_of(choice)
    return found


def choices(seed: int, domains: Domains = DIMENSIONS) -> Iterator[Choice]:
    """Valid choices without end: the same ones for the same seed and dimensions."""
    chance = random.Random(seed)  # noqa: S311 - a seed repeats it
    sequences = {narrowed["spec"][0]: _covering(narrowed, chance) for narrowed in _by_spec(domains)}
    turns = [spec for spec in sequences for _ in range(SHARES[spec])]
    while True:
        yield from (next(sequences[spec]) for spec in chance.sample(turns, len(turns)))


def _covering(domains: Domains, chance: random.Random) -> Iterator[Choice]:
    possible = possible_pairs(domains)
    while True:
        missing = set(possible)
        while missing:
            choice = _next_choice(domains, missing, chance)
            missing -= pairs_of(choice)
            yield choice


def coverage(played: Iterable[Choice], domains: Domains = DIMENSIONS) -> tuple[set[Pair], set[Pair]]:
    """The possible pairs that have occurred, and those that have not."""
    possible = possible_pairs(domains)
    covered = possible & set().union(*map(pairs_of, played))
    return covered, possible - covered


def _next_choice(domains: Domains, missing: set[Pair], chance: random.Random) -> Choice:
    chosen = chance.choice(sorted(map(sorted, missing)))
    domains = _with(_with(domains, chosen[0]), chosen[1])
    goals = [name for name in domains if name not in dict(chosen) and name not in LEFT_TO_CHANCE]
    for name in (*chance.sample(goals, len(goals)), *LEFT_TO_CHANCE):
        values = sorted(domains[name], key=lambda value: chance.expovariate(WEIGHTS.get((name, value), 1)))  # a weighted shuffle
        gains = {value: sum(frozenset(((name, value), other)) in missing for other in chosen) for value in values}
        best = next(value for value in sorted(values, key=gains.get, reverse=True) if _completed(_with(domains, (name, value))))
        chosen.append((name, best))
        domains = _with(domains, (name, best))
    return {name: values[0] for name, values in domains.items()}


@cache
def _limits(chosen: Value) -> dict[str, set[str]]:
    """The values that fit this one, for each dimension in which some do not."""
    fitting = {name: {value for value in values if fit(chosen, (name, value))} for name, values in DIMENSIONS.items()}
    return {name: values for name, values in fitting.items() if len(values) < len(DIMENSIONS[name])} | {chosen[0]: {chosen[1]}}


def _with(domains: Domains, chosen: Value) -> Domains:
    return {**domains, **{name: [value for value in domains[name] if value in fits] for name, fits in _limits(chosen).items()}}


def _completed(domains: Domains, undecided: Sequence[str] = DECISIVE_FIRST) -> Choice | None:
    """Any valid choice within the domains, by backtracking."""
    if not all(domains.values()):
        return None
    if not undecided:
        return {name: values[0] for name, values in domains.items()}
    attempts = (_completed(_with(domains, (undecided[0], value)), undecided[1:]) for value in domains[undecided[0]])
    return next(filter(None, attempts), None)
