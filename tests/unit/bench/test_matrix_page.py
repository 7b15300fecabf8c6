"""The page about workloads, topologies and policies is made from measured results alone."""

import pytest

from bench.matrix_page import WHY_NOT_BROKEN, WIDTH, Result, Results, page, worst
from topologies.drills.judge.verdict import Verdict


def result(drill: str = "crash-primary", workload: str = "lock", verdict: str = "true", **more: object) -> Result:
    data = {"topology": "cluster", "policy": "plain", "sentence": f"{workload} in {drill}", "figures": {}, "date": "2026-01-01"}
    return Result.model_validate({**data, "drill": drill, "workload": workload, "verdict": verdict, **more})


def page_of(*results: Result) -> str:
    return page(Results(machine="2 processors", results=results))


def test_a_cell_is_the_worst_of_all_drills() -> None:
    text = page_of(result(), result(drill="switchover", verdict="unknown"), result(workload="queue", verdict="false"))
    assert "| lock | unknown in switchover |" in text
    assert "| queue | **breaks** in crash-primary |" in text
    assert ", broadcast, flags | not measured |" in text
    assert "- **queue** (plain, crash-primary): queue in crash-primary." in text


def test_of_results_that_all_hold_the_one_with_most_losses_counts_and_then_the_one_under_most_strain() -> None:
    calm = result()
    strained = result(drill="hang-primary", figures={"most_in_fault": 20})
    with_losses = result(drill="isolate-primary", figures={"lost": 5})
    assert worst([calm, strained]) == strained
    assert worst([calm, with_losses, strained]) == with_losses
    assert "| lock | holds, with losses in isolate-primary |" in page_of(calm, with_losses)


def test_newer_results_replace_those_of_the_same_drill_and_workload_alone() -> None:
    before = Results(machine="", results=(result(verdict="false"), result(drill="switchover"), result(workload="queue")))
    after = before.updated([result()])
    assert [(one.drill, one.workload, one.verdict) for one in after.results] == [
        ("crash-primary", "lock", Verdict.TRUE), ("switchover", "lock", Verdict.TRUE), ("crash-primary", "queue", Verdict.TRUE),
    ]  # fmt: skip


def test_the_page_names_only_the_policies_and_drills_that_were_measured() -> None:
    text = page_of(result(drill="switchover"))
    assert "(cluster: `switchover`; 2026-01-01, 2 processors)" in " ".join(text.split())
    assert "| workload | plain |" in text


@pytest.mark.parametrize("verdict", ["true", "false"])
def test_a_naive_version_is_shown_with_what_broke_it_or_why_nothing_did(verdict: str) -> None:
    text = " ".join(page_of(result(workload="near-cache-careless", verdict=verdict)).split())
    assert "- cluster, crash-primary: near-cache-careless in crash-primary." in text
    assert (WHY_NOT_BROKEN["near-cache-careless", "cluster"] in text) == (verdict == "true")


def test_lines_of_text_are_no_wider_than_others_in_the_guide() -> None:
    text = page_of(result(sentence="many words " * 40))
    assert max(len(line) for line in text.splitlines() if not line.startswith("|")) <= WIDTH  # table rows cannot wrap
