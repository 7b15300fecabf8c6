"""`report.html` of `advise`: one page that needs nothing else, in the style of the drills' report."""

from pathlib import Path

from jinja2 import Environment, FileSystemLoader, StrictUndefined

from topologies.errors import UsageError
from topologies.paths import PACKAGE
from topologies.tuning.key_groups import readable
from topologies.tuning.tuning_report import TuningReport
from topologies.util.byte_sizes import format_bytes

TEMPLATES = (Path(__file__).with_name("templates"), PACKAGE / "drills" / "report" / "templates")
"""The second folder has the style sheet."""


def milliseconds(seconds: float | None) -> str:
    """A latency for people; nothing when it is unknown."""
    return "" if seconds is None else f"{seconds * 1000:.3f} ms"


def render(found: TuningReport) -> str:
    """The whole page."""
    environment = Environment(
        loader=FileSystemLoader(TEMPLATES), autoescape=True, undefined=StrictUndefined, trim_blocks=True, lstrip_blocks=True
    )
    environment.filters |= {"bytes": format_bytes, "ms": milliseconds, "readable": readable}
    largest = [(shard.node, key) for shard in found.sample.shards for key in shard.largest]
    largest = sorted(largest, key=lambda one: -one[1].size_bytes)[:10]
    return environment.get_template("advice.html").render(found=found, sample=found.sample, largest=largest)


def save(found: TuningReport, folder: Path) -> Path:
    """Write `report.html` into a folder, which is created if needed."""
    path = folder / "report.html"
    try:
        folder.mkdir(parents=True, exist_ok=True)
        path.write_text(render(found), encoding="utf-8")
    except OSError as error:
        raise UsageError(f"{path} cannot be written: {error.strerror}; give another folder with --report") from None
    return path
