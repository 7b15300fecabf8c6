"""The matrix of workloads, without stacks."""

from contextlib import nullcontext
from types import SimpleNamespace

from bench import matrix
from topologies.commands._command import exit_code
from topologies.errors import CheckFailed, ExitCode


def test_a_refused_drill_does_not_end_the_measurement(monkeypatch, tmp_path, capsys):
    asked = []

    def refuse(_access, request, _report):
        asked.append(request.drill.name)
        raise CheckFailed("not in its steady state")

    monkeypatch.setattr(matrix, "throwaway_stack", lambda *_: nullcontext(SimpleNamespace(access=None)))
    monkeypatch.setattr(matrix, "run_unlocked", refuse)
    monkeypatch.setattr(matrix, "PAGE", tmp_path / "page.md")
    results = tmp_path / "results.json"
    options = ["--topology", "sentinel", "--policy", matrix.POLICY_NAMES[0], "--results", str(results), "--json"]
    assert exit_code(matrix.main, options) == ExitCode.UNKNOWN
    assert asked == list(matrix.DRILLS["sentinel"])
    assert results.exists()
    assert "switchover: refused: not in its steady state" in capsys.readouterr().err
