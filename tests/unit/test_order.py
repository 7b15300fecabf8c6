"""The order of the tests for two workers."""

from types import SimpleNamespace

from tests.order import for_two_workers


def ordered(*tests: str) -> list[str]:
    """Each test is written as FILE::MARKER."""
    items = [SimpleNamespace(nodeid=test, get_closest_marker=test.endswith) for test in tests]
    return [item.nodeid for item in for_two_workers(items)]


def test_timed_files_come_last_and_a_file_stays_together():
    assert ordered("a::timed", "b::timed", "b::plain", "c::plain") == ["c::plain", "b::timed", "b::plain", "a::timed"]


def test_monitored_files_are_far_apart():
    tests = ordered("m::monitored", "n::monitored", "a::plain", "b::plain", "c::plain", "d::plain")
    assert [test[0] for test in tests] == list("mabncd")


def test_the_longest_file_comes_first():
    assert [test[0] for test in ordered("a::plain", "b::one", "b::two")] == list("bba")
