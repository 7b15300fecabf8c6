"""Figures of a benchmark, and when two runs differ."""

import json
from dataclasses import replace

import pytest

from topologies.errors import InvalidInput
from topologies.servers.resp import packed
from topologies.tuning.benchmark.load_agent import is_whole
from topologies.tuning.benchmark.result import LoadSettings, Result, Round, compare, read_result
from topologies.util.histogram import added, bucket_of, percentile

LOAD = LoadSettings(connections=24, rate=0, read_share=0.8, value_bytes=100, keys=1000, processes=1, seconds=3)


def result(*rates: float, load: LoadSettings = LOAD) -> Result:
    rounds = tuple(Round(rate, 1000 / rate, 3000 / rate, 9000 / rate, 0.5) for rate in rates)
    return Result("shop", "cluster", "redis 8.0.2", load, rounds, {})


def verdicts(before: Result, after: Result) -> set[str]:
    return {one.verdict for one in compare(before, after)}


def test_differences_beyond_the_noise() -> None:
    calm = result(1000, 1010, 990, 1005, 995)
    assert verdicts(calm, calm) == {"no difference"}
    assert verdicts(calm, result(1100, 1120, 1090, 1105, 1110)) == {"better"}
    assert verdicts(calm, result(800, 820, 790, 805, 810)) == {"worse"}
    assert verdicts(calm, result(1020, 1025, 1030, 1021, 1022)) == {"no difference"}, "2 % is less than two equal runs differ"
    assert verdicts(calm, result(800, 1300, 790, 1000, 810)) == {"no difference"}, "one round is as good as before"


def test_runs_with_different_loads_are_not_compared() -> None:
    with pytest.raises(InvalidInput, match="value_bytes was 100 and is 1000"):
        compare(result(1000), result(1000, load=replace(LOAD, value_bytes=1000)))


@pytest.mark.parametrize("text", ["", "[]", "{}", "3", '{"rounds": []}'])
def test_other_files_are_refused(text: str) -> None:
    with pytest.raises(InvalidInput, match=r"before\.json is not the result of a benchmark"):
        read_result(text, "before.json")


def test_a_result_survives_its_file() -> None:
    found = result(1000, 1100, 1200)
    assert read_result(json.dumps(found.as_data()), "before.json") == found


def test_percentiles_of_several_processes() -> None:
    fast, slow = bucket_of(0.001), bucket_of(0.1)
    together = added([{str(fast): 90}, {str(fast): 5, str(slow): 5}])
    assert percentile(together, 0.5) == pytest.approx(0.001, rel=0.02)
    assert percentile(together, 0.99) == pytest.approx(0.1, rel=0.02)
    assert percentile({}, 0.5) == 0


def test_replies() -> None:
    assert packed(b"GET", b"a") == b"*2\r\n$3\r\nGET\r\n$1\r\na\r\n"
    whole = [b"+OK\r\n", b"$-1\r\n", b"$4\r\na\r\nb\r\n", b"-MOVED 1 a:1\r\n", b"$0\r\n\r\n"]
    assert all(is_whole(reply) for reply in whole)
    assert not any(is_whole(reply) for reply in (b"", b"$4\r\n", b"$4\r\na\r\n", b"+OK"))
