"""Makes a failed scenario as small as it can be while it still fails. Pure; the caller plays the candidates."""

from collections.abc import Callable, Iterator
from dataclasses import replace

from tests.explore.dimensions import SETTINGS
from tests.explore.scenario import PLAIN, Accident, Run, Scenario


def shrink(scenario: Scenario, still_fails: Callable[[Scenario], bool], most_tries: int) -> Scenario:
    """The smallest failing scenario that `most_tries` runs find. No candidate is tried twice."""
    tried: list[Scenario] = []
    while len(tried) < most_tries:
        candidate = next((found for found in _smaller(scenario) if found.is_valid and found not in tried), None)
        if candidate is None:
            break
        tried.append(candidate)
        if still_fails(candidate):
            scenario = candidate
    return scenario


def _smaller(scenario: Scenario) -> Iterator[Scenario]:
    """Fewer steps first, then plainer settings: all at once, because most of them rarely matter, and then one by one."""
    steps, settings = scenario.steps, scenario.settings
    for place, step in enumerate(steps):
        if len(steps) > 1:
            yield replace(scenario, steps=(*steps[:place], *steps[place + 1 :]))
        if isinstance(step, Run) and step.interruption:
            alone = [step.interruption] if isinstance(step.interruption, Accident) else []
            for simpler in (*alone, Run(step.command)):
                yield replace(scenario, steps=(*steps[:place], simpler, *steps[place + 1 :]))
    plainest = scenario
    for name in reversed([name for name in SETTINGS if name not in ("topology", "replicas")]):
        if (plainer := _with(plainest, name, PLAIN[name])).is_valid:
            plainest = plainer
    if plainest != scenario:
        yield plainest
    for name in SETTINGS:
        if settings[name] != PLAIN[name]:
            yield _with(scenario, name, str(int(settings[name]) - 1) if name == "replicas" else PLAIN[name])


def _with(scenario: Scenario, name: str, value: str) -> Scenario:
    return replace(scenario, settings={**scenario.settings, name: value})
