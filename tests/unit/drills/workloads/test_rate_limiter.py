"""The judge of rate limiters."""

import pytest

from tests.unit.drills.workloads.judging import broken, event, judged
from topologies.drills.events import Event
from topologies.drills.judge.verdict import Verdict

FAULT = (5.0, 8.0)


def admitted(times: int, second: float, name: str = "n") -> list[Event]:
    """So many at that second of the server's clock, which is also that of the history."""
    return [event("admit", name, second, value=int(second * 1e6) + n) for n in range(times)]


def test_a_window_that_is_full_passes_and_one_more_is_too_many() -> None:
    assert judged("limiter-fixed", [*admitted(10, 2.9), *admitted(10, 3.1)]).verdict is Verdict.TRUE
    assert broken(judged("limiter-fixed", admitted(11, 2.5))) == {"admitted"}


def test_a_sliding_window_does_not_begin_anew_with_the_second() -> None:
    assert broken(judged("limiter-sliding", [*admitted(10, 2.9), *admitted(10, 3.1)])) == {"admitted"}
    assert judged("limiter-sliding", [*admitted(10, 2.9), *admitted(10, 3.9)]).verdict is Verdict.TRUE


def test_a_bucket_may_be_emptied_while_it_fills_again() -> None:
    assert judged("limiter-bucket", [*admitted(10, 2.0), *admitted(10, 2.99)]).verdict is Verdict.TRUE
    assert broken(judged("limiter-bucket", admitted(21, 2.0))) == {"admitted"}


def test_where_the_moment_on_the_server_is_not_told_only_what_surely_lay_in_one_window_counts() -> None:
    def asked(times: int, start: float, end: float) -> list[Event]:
        return [event("admit", "n", start, end) for _ in range(times)]

    assert judged("limiter-limits", [*asked(10, 2.9, 2.95), *asked(10, 3.0, 3.05)]).verdict is Verdict.TRUE
    assert broken(judged("limiter-limits", [*asked(10, 2.9, 2.95), *asked(11, 3.0, 3.05)])) == {"admitted"}
    assert judged("limiter-limits", [*asked(11, 1.9, 2.95), *asked(10, 3.0, 3.05)]).verdict is Verdict.TRUE
    assert judged("limiter-limits", [*asked(11, 2.9, 3.95), *asked(10, 3.0, 3.05)]).verdict is Verdict.TRUE


def test_names_are_limited_each_by_itself() -> None:
    assert judged("limiter-fixed", [*admitted(10, 2, "a"), *admitted(10, 2, "b")]).verdict is Verdict.TRUE


@pytest.mark.parametrize(("count", "lost", "passes"), [(20, 1.0, True), (21, 1.0, False), (11, 0.0, False), (50, "any", True)])
def test_in_a_fault_one_more_limit_may_pass_where_writes_may_be_lost(count: int, lost: float, passes: bool) -> None:
    finding = judged("limiter-fixed", [*admitted(5, 2), *admitted(count, 6)], FAULT, loss_budget=lost)
    assert (finding.verdict is Verdict.TRUE) is passes


def test_a_name_that_is_only_refused_any_more_is_shut_out() -> None:
    refused = [event("refuse", "n", 10 + n) for n in range(10)]
    assert broken(judged("limiter-fixed", [*admitted(5, 2), *refused])) == {"shut out"}
    assert judged("limiter-fixed", [*admitted(5, 2), *refused, *admitted(1, 18)]).verdict is Verdict.TRUE


def test_a_name_is_shut_out_also_if_the_load_ends_right_after_the_fault() -> None:
    refused = [event("refuse", "n", 3 + n / 2) for n in range(10)]
    assert broken(judged("limiter-fixed", [*admitted(5, 2), *refused], FAULT, stopped=8)) == {"shut out"}


def test_refusals_before_and_after_unanswered_requests_shut_nobody_out() -> None:
    events = [
        *admitted(10, 2),
        event("refuse", "n", 2.9),
        event("ask", "n", 5),
        event("refuse", "n", 6),
        event("refuse", "n", 6.9),
    ]
    assert judged("limiter-fixed", events, FAULT).verdict is Verdict.TRUE
