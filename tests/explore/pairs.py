"""Chooses scenarios so that every pair of values that fit together occurs soon. Pure.

This is the greedy method of AETG (Cohen et al., 1997): begin with a pair that has not occurred, and give each other dimension the
value that adds the most new pairs. When all pairs have occurred, it starts over with other combinations.
"""

import random
from collections.abc import Iterable, Iterator, Mapping, Sequence
from functools import cache
from itertools import combinations

from tests.explore.dimensions import DIMENSIONS, LEFT_TO_CHANCE, WEIGHTS, Choice, fit
from topologies.errors import UsageError

Value = tuple[str, str]
Pair = frozenset[Value]
Domains = Mapping[str, Sequence[str]]
"""The values that each dimension can still have."""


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
def _fitting(chosen: Value, name: str) -> frozenset[str]:
    values = [chosen[1]] if name == chosen[0] else [value for value in DIMENSIONS[name] if fit(chosen, (name, value))]
    return frozenset(values)


def _with(domains: Domains, chosen: Value) -> Domains:
    return {name: [value for value in values if value in _fitting(chosen, name)] for name, values in domains.items()}


def _completed(domains: Domains, decided: frozenset[str] = frozenset()) -> Choice | None:
    """Any valid choice within the domains, by backtracking."""
    if len(decided) == len(domains):
        return {name: values[0] for name, values in domains.items()}
    if not all(domains.values()):
        return None
    name = min(domains.keys() - decided, key=lambda name: (len(domains[name]) > 1, name not in ("topology", "replicas"), name))
    attempts = (_completed(_with(domains, (name, value)), decided | {name}) for value in domains[name])
    return next(filter(None, attempts), None)
