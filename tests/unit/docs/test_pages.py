"""Every page: links lead somewhere, and code blocks can be read by the program that they are for."""

import ast
import json
import re
import subprocess
from collections.abc import Callable
from pathlib import Path

import pytest
import yaml

from topologies.paths import PROJECT_FOLDER

PATTERNS = ("*.md", "docs/**/*.md", "examples/*/README.md", "bench/*.md", "toolchain/*.md", "tests/explore/*.md")
PAGES = sorted(page for pattern in PATTERNS for page in PROJECT_FOLDER.glob(pattern))
LINK = re.compile(r"\[[^\]]*\]\((?!https?:|mailto:)([^)\s]+)\)")
HEADING = re.compile(r"^#+ +(.+?)\s*$", re.MULTILINE)
BLOCK = re.compile(r"^```(\w+)\n(.*?)^```", re.MULTILINE | re.DOTALL)
INDENTED_BLOCK = re.compile(r"\n\n((?:    .*\n)+)")


def anchors(page: Path) -> set[str]:
    """Anchors as GitHub makes them: lower case, no punctuation, hyphens for spaces."""
    headings = HEADING.findall(BLOCK.sub("", page.read_text()))
    return {re.sub(r"[^\w\- ]", "", re.sub(r"\[([^\]]*)\]\([^)]*\)", r"\1", text)).lower().replace(" ", "-") for text in headings}


@pytest.mark.parametrize("page", PAGES, ids=lambda page: str(page.relative_to(PROJECT_FOLDER)))
def test_links_lead_somewhere(page: Path) -> None:
    broken = []
    for link in LINK.findall(BLOCK.sub("", page.read_text())):
        path, _, anchor = link.partition("#")
        target = page.parent / path if path else page
        if not target.exists() or (anchor and target.suffix == ".md" and anchor not in anchors(target)):
            broken.append(link)
    assert broken == []


def read_shell(text: str) -> object:
    return subprocess.run(["bash", "-n"], input=text, text=True, check=True, capture_output=True)


READERS: dict[str, Callable[[str], object]] = {
    "sh": read_shell,
    "bash": read_shell,
    "yaml": lambda text: list(yaml.safe_load_all(text)),
    "json": json.loads,
    "python": ast.parse,
}


@pytest.mark.parametrize("page", PAGES, ids=lambda page: str(page.relative_to(PROJECT_FOLDER)))
def test_code_blocks_are_valid(page: Path) -> None:
    for language, text in BLOCK.findall(page.read_text()):
        if language in READERS:
            READERS[language](text)


@pytest.mark.parametrize("page", PAGES, ids=lambda page: str(page.relative_to(PROJECT_FOLDER)))
def test_shell_blocks_have_no_comments(page: Path) -> None:
    """An interactive zsh, the shell of macOS, takes a pasted comment for arguments."""
    blocks = [text for language, text in BLOCK.findall(page.read_text()) if language in ("sh", "bash")]
    blocks += INDENTED_BLOCK.findall(BLOCK.sub("", page.read_text()))
    assert re.findall(r"(?:^|\s)#.*", "".join(blocks)) == []
