"""Prints a page of the manual, or lists the pages."""

import os
import re
from collections.abc import Mapping
from pathlib import Path
from typing import Annotated

import typer

from topologies.errors import UsageError
from topologies.paths import MANUAL

PAGES = ("docs/guide/*.md", "docs/*.md", "SECURITY.md", "CHANGELOG.md", "docs/decisions/*.md")
"""In the order of the list. pyproject.toml puts the same files into the wheel."""
CODE_OR_LINK = re.compile(
    r"^```.*?^```|`[^`\n]*`|!?\[(?P<text>[^\]]*)\]\((?!https?:|mailto:|#)(?P<path>[^)#\s]+)(?P<anchor>#[^)\s]*)?\)",
    re.MULTILINE | re.DOTALL,
)


def main(
    page: Annotated[
        str | None, typer.Argument(metavar="PAGE", help="A name from the list, or the target of a link; default: list all pages.")
    ] = None,
) -> None:
    """Print a page of the manual, as Markdown."""
    files = find_pages()
    if page is None:
        width = max(map(len, files))
        for name, file in files.items():
            print(f"{name:<{width}}  {_title(file)}")
        return
    name = page.partition("#")[0].removesuffix(".md")
    if name not in files:
        raise UsageError(f"the manual has no page {page!r}; use one of {', '.join(files)}")
    print(_with_installed_links(files[name], {file: name for name, file in files.items()}), end="")


def find_pages() -> dict[str, Path]:
    """The files of the manual by their names, such as `backup`, `limits` and `decisions/ssh`."""
    pages = {}
    for pattern in PAGES:
        for file in sorted(MANUAL.glob(pattern)):
            path = file.relative_to(MANUAL).with_suffix("").as_posix()
            pages[path.removeprefix("docs/").removeprefix("guide/").lower()] = file
    return pages


def _title(file: Path) -> str:
    lines = file.read_text(encoding="utf-8").splitlines()
    return next(line for line in lines if line.startswith("# ")).removeprefix("# ")


def _with_installed_links(file: Path, names: Mapping[Path, str]) -> str:
    """The page with links that this command accepts as PAGE. A link to anything else becomes its path in the repository."""

    def relink(found: re.Match[str]) -> str:
        if found["path"] is None:
            return found[0]
        target = Path(os.path.normpath(file.parent / found["path"]))
        if target in names:
            return f"[{found['text']}]({names[target]}.md{found['anchor'] or ''})"
        return f"{found['text']} (`{target.relative_to(MANUAL).as_posix()}` in the repository)"

    return CODE_OR_LINK.sub(relink, file.read_text(encoding="utf-8"))
