"""Lists the modules that run in helper containers, so that ruff and mypy hold them to the Python there: make generate"""

import re
from pathlib import Path

from topologies.docker.containers.container_code import needed_files
from topologies.paths import PACKAGE, PROJECT_FOLDER

FILE = Path(__file__).with_suffix(".toml")
HEAD = """\
# Written by `make generate`. These modules run in helper containers, on the Python of Debian 13.
# They cannot use `lazy import`. Where an import is slow, they name it in `__lazy_modules__`, which Python 3.13 ignores.
[per-file-target-version]
"../examples/**" = "py313"  # applications, which also run in containers
"""
ON_THIS_MACHINE = ("topologies.commands.", "topologies.util.ssh.", "topologies.docker.engine.api_process")


def programs() -> list[str]:
    """The modules that a container runs: they have a function `main`, or are named as agents of a fault."""
    found = []
    for file in sorted(PACKAGE.rglob("*.py")):
        module = ".".join(file.relative_to(PROJECT_FOLDER).with_suffix("").parts)
        has_main = re.search(r"^def main\(", file.read_text(encoding="utf-8"), re.MULTILINE)
        if (has_main or file.match("faults/*_agent.py")) and not module.startswith(ON_THIS_MACHINE):
            found.append(module)
    return found


def modules() -> list[Path]:
    """The programs and all that they import."""
    return sorted({file for program in programs() for file in needed_files(program) if file.suffix == ".py"})


def text() -> str:
    return HEAD + "".join(f'"../{file.relative_to(PROJECT_FOLDER)}" = "py313"\n' for file in modules())


if __name__ == "__main__":
    FILE.write_text(text(), encoding="utf-8")
