"""Keeps sandboxes between the tests of a session."""

import json
import logging
from collections.abc import Mapping
from contextlib import ExitStack
from pathlib import Path
from typing import Any, Self

from topologies.errors import ToolkitError
from topologies.testing.running import Sandbox
from topologies.testing.specs import is_file, sandbox_spec, source_in
from topologies.testing.start import sandbox

log = logging.getLogger(__name__)


class SandboxPool:
    """An LRU cache of at most `size` sandboxes. Spec files are relative to `folder`."""

    def __init__(self, size: int, folder: Path) -> None:
        self._size, self._folder = max(1, size), folder
        self._kept: dict[str, tuple[Sandbox, ExitStack]] = {}

    def take(self, fields: Mapping[str, Any]) -> Sandbox:
        """An empty, healthy sandbox for the arguments of `sandbox`."""
        source = source_in(self._folder, fields.get("spec"))
        fields = {name: value for name, value in fields.items() if name != "spec"}
        key = json.dumps([sandbox_spec(source, fields), is_file(source)], sort_keys=True, default=str)  # a file limits rights
        if key in self._kept:
            self._kept[key] = self._kept.pop(key)
            try:
                self._kept[key][0].reset()
                return self._kept[key][0]
            except ToolkitError as error:
                log.warning("the last test left its sandbox broken, so it is replaced: %s", error)
                self._remove(key)
        while len(self._kept) >= self._size:
            self._remove(next(iter(self._kept)))
        held = ExitStack()
        self._kept[key] = (held.enter_context(sandbox(source, **fields)), held)
        return self._kept[key][0]

    def _remove(self, key: str) -> None:
        self._kept.pop(key)[1].close()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        with ExitStack() as everything:  # removes the others even after an error or Ctrl-C
            for _stack, held in self._kept.values():
                everything.push(held)
