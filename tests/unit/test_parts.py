"""The slower tests are split so that each runs in exactly one part, and no part is too long."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from tests.parts import fewest_parts, parse_part, rotating, scope_of, split, updated

GROUPS = st.dictionaries(st.text(min_size=1), st.integers(1, 900), max_size=30)


@given(GROUPS, st.integers(1, 9))
def test_every_group_is_in_exactly_one_part(seconds, count):
    assert sorted(group for part in split(seconds, count) for group in part) == sorted(seconds)


@given(GROUPS)
def test_only_a_single_group_makes_a_part_too_long(seconds):
    parts = split(seconds, fewest_parts(seconds, 600))
    assert all(len(part) == 1 or sum(part.values()) <= 600 for part in parts)
    assert all(parts) or not seconds


def test_a_group_of_more_than_ten_minutes_stays_out_of_the_rotation():
    assert rotating({"short": 30, "just": 600, "long": 601}) == {"short": 30, "just": 600}


@pytest.mark.parametrize("text", ["", "2", "0/8", "9/8", "2/0", "a/b"])
def test_a_part_that_does_not_exist_is_refused(text):
    with pytest.raises(pytest.UsageError, match="names no part"):
        parse_part(text)


def test_parameters_do_not_change_the_scope_of_a_test():
    assert scope_of("a.py::TestB::test_c[::1]") == "a.py::TestB"


def test_a_failure_keeps_its_file_from_joining_the_rotation_and_removes_nothing():
    ran = {"a.py::old": 5.0, "a.py::new": 1.0, "b.py::new": 2.04}
    assert updated({"a.py::old": 3.0}, ran, {"a.py::old"}) == {"a.py::old": 3.0, "b.py::new": 2.0}
