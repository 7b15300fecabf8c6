"""Writes docs/guide/faults.md from the table of faults: make generate"""

from pathlib import Path
from string import Template

from toolchain.manual.markdown import table
from topologies.drills.faults.fault import Declaration
from topologies.drills.faults.plan import PublicOptions
from topologies.drills.faults.table import PUBLIC_FAULTS
from topologies.drills.script.fault_methods import FAULT_NAMES
from topologies.paths import PROJECT_FOLDER
from topologies.spec.field_paths import choices, listed

PAGE = PROJECT_FOLDER / "docs" / "guide" / "faults.md"
TEMPLATE = Path(__file__).with_name("faults.md.in")


def option(name: str) -> str:
    field = PublicOptions.model_fields[name]
    words = f" ({listed(f'`{word}`' for word in choices(field))})" if choices(field) else ""
    return f"`{name}`: {field.description}{words}; default `{field.default}`"


def row(fault: Declaration) -> list[str]:
    return [
        f"`{fault.name}`",
        fault.summary,
        "<br>".join(map(option, fault.options)),
        f"`{fault.default_target}`",
        f"`{fault.kind}`",
        "yes" if fault.name in FAULT_NAMES else "no",
    ]


def page() -> str:
    header = ["fault", "what happens", "option", "default target", "guarantee", "in Python and `run`"]
    return Template(TEMPLATE.read_text()).substitute(faults=table(header, map(row, PUBLIC_FAULTS.values())))


if __name__ == "__main__":
    PAGE.write_text(page(), encoding="utf-8")
