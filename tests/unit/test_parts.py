"""The slower tests are split so that each runs in exactly one part."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from tests.parts import parse_part, scope_of, split

GROUPS = st.dictionaries(st.text(min_size=1), st.integers(1, 900), max_size=30)


@given(GROUPS, st.integers(1, 9))
def test_every_group_is_in_exactly_one_part(seconds, count):
    assert sorted(group for part in split(seconds, count) for group in part) == sorted(seconds)


@pytest.mark.parametrize("text", ["", "2", "0/8", "9/8", "2/0", "a/b"])
def test_a_part_that_does_not_exist_is_refused(text):
    with pytest.raises(pytest.UsageError, match="names no part"):
        parse_part(text)


def test_parameters_do_not_change_the_scope_of_a_test():
    assert scope_of("a.py::TestB::test_c[::1]") == "a.py::TestB"
