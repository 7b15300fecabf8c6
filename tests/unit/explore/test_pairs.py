from collections import Counter
from itertools import islice

import pytest

from tests.explore.dimensions import DIMENSIONS, NEEDS, SHARES, WEIGHTS, is_valid
from tests.explore.pairs import choices, coverage, possible_pairs, restricted
from tests.explore.scenario import Scenario
from topologies.errors import UsageError


@pytest.fixture(scope="module")
def generated():
    return list(islice(choices(1), 100))


def test_a_seed_gives_the_same_choices_and_another_seed_others(generated) -> None:
    assert list(islice(choices(1), 5)) == generated[:5]
    assert list(islice(choices(2), 5)) != generated[:5]


def test_every_choice_is_valid_and_makes_a_valid_scenario(generated) -> None:
    assert all(choice.keys() == DIMENSIONS.keys() and is_valid(choice) for choice in generated)
    assert all(Scenario.of(choice).is_valid for choice in generated)


def test_each_spec_gets_its_share(generated) -> None:
    assert Counter(choice["spec"] for choice in generated[: sum(SHARES.values())]) == SHARES


def test_all_pairs_of_a_spec_occur_in_little_more_than_the_fewest_scenarios() -> None:
    domains = restricted({"spec": ["init-standalone"]})
    fewest = sum({name for name, _ in pair} == {"accident", "command"} for pair in possible_pairs(domains))
    assert coverage(islice(choices(1, domains), round(1.2 * fewest)), domains)[1] == set()


def test_coverage_counts_only_what_was_played(generated) -> None:
    covered, missing = coverage(generated[:1])
    assert frozenset((("accident", generated[0]["accident"]), ("command", generated[0]["command"]))) in covered
    assert len(missing) > 10 * len(covered)


def test_a_pair_that_only_a_third_dimension_rules_out_is_not_possible() -> None:
    possible = possible_pairs()
    assert frozenset((("command", "promote"), ("topology", "sentinel"))) in possible
    assert frozenset((("command", "promote"), ("topology", "cluster"))) not in possible  # a cluster has no standby


def test_a_filter_holds_also_after_all_its_pairs_have_occurred() -> None:
    domains = restricted({"command": ["promote"], "accident": ["stop", "kill"]})
    found = list(islice(choices(3, domains), 80))
    assert coverage(found[:40], domains)[1] == set()
    assert {(one["command"], one["accident"], one["standby"]) for one in found} == {
        ("promote", "stop", "on"),
        ("promote", "kill", "on"),
    }


@pytest.mark.parametrize(
    ("only", "message"),
    [
        ({"colour": ["red"]}, "no dimension colour"),
        ({"topology": ["ring"]}, "no value ring"),
        ({"topology": ["cluster"], "command": ["promote"]}, "do not fit"),
    ],
)
def test_a_filter_that_leaves_nothing_is_refused(only, message) -> None:
    with pytest.raises(UsageError, match=message):
        restricted(only)


def test_needs_and_weights_name_only_values_that_exist() -> None:
    needed = [(name, value) for needs in NEEDS.values() for name, values in needs.items() for value in values]
    assert [(name, value) for name, value in (*NEEDS, *WEIGHTS, *needed) if value not in DIMENSIONS[name]] == []
