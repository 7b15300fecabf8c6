"""Writes the runbook of the package from the sections on single alerts in the monitoring guide: make generate"""

from topologies.monitoring.alerts import ALERTS, GUIDE
from topologies.monitoring.runbook import SOURCE
from topologies.paths import PROJECT_FOLDER


def page() -> str:
    guide = (PROJECT_FOLDER / GUIDE).read_text(encoding="utf-8")
    start = guide.index(f"### {ALERTS[0].name}\n")
    sections, _, _ = guide[start:].partition("\n## ")
    return sections


if __name__ == "__main__":
    SOURCE.write_text(page(), encoding="utf-8")
