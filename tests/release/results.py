"""What the steps of the release suite have shown on one commit."""

import json
import threading
from collections import Counter
from collections.abc import Sequence
from pathlib import Path
from typing import NamedTuple

PASSED, FAILED, NOT_RUN = "passed", "failed", "not run"


class Result(NamedTuple):
    outcome: str = NOT_RUN
    seconds: float = 0.0


class Results:
    """By the name of a step, in a file that is replaced as a whole."""

    def __init__(self, folder: Path) -> None:
        self._path = folder / "results.json"
        self._by_name = json.loads(self._path.read_text()) if self._path.exists() else {}
        self._lock = threading.Lock()

    def of(self, name: str) -> Result:
        return Result(*self._by_name.get(name, ()))

    def record(self, name: str, result: Result) -> None:
        with self._lock:
            self._by_name[name] = result
            draft = self._path.with_suffix(".new")
            draft.write_text(json.dumps(self._by_name))
            draft.replace(self._path)

    def line(self, name: str) -> str:
        result = self.of(name)
        return f"{result.outcome:<8}{result.seconds:5.0f} s  {name}"

    def table(self, names: Sequence[str]) -> str:
        counts = Counter(self.of(name).outcome for name in names)
        total = ", ".join(f"{counts[outcome]} {outcome}" for outcome in (PASSED, FAILED, NOT_RUN))
        return "\n".join((*map(self.line, names), total))
