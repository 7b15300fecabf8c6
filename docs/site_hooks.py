"""Hooks of the documentation site: it includes the pages in the repository's root, and the help of every command."""

import os
import re
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path

from mkdocs.config.defaults import MkDocsConfig
from mkdocs.structure.files import File, Files
from mkdocs.structure.pages import Page

DOCS = Path(__file__).resolve().parent
PROJECT = DOCS.parent
ROOT_PAGES = {
    PROJECT / "README.md": "index.md",
    PROJECT / "CHANGELOG.md": "changelog.md",
    PROJECT / "CONTRIBUTING.md": "contributing.md",
    PROJECT / "SECURITY.md": "security.md",
}
"""Pages outside docs/, with their names on the site."""
COMMANDS_PAGE = "commands.md"
LINK = re.compile(r"(!?)\[([^\]]*)\]\((?!https?:|#|mailto:)([^)#\s]+)(#[^)\s]*)?\)")


def on_files(files: Files, config: MkDocsConfig) -> Files:
    for source, name in ROOT_PAGES.items():
        files.append(File.generated(config, name, content=source.read_text()))
    return files


def on_page_markdown(markdown: str, page: Page, config: MkDocsConfig, files: Files) -> str:  # noqa: ARG001 - set by MkDocs
    name = page.file.src_uri
    on_site = (DOCS / name).parent
    in_repository = PROJECT if name in ROOT_PAGES.values() else on_site
    markdown = LINK.sub(_link_for_site(in_repository, on_site), markdown)
    return f"{markdown}\n{_command_reference()}" if name == COMMANDS_PAGE else markdown


def _link_for_site(in_repository: Path, on_site: Path) -> Callable[[re.Match[str]], str]:
    """Rewrite the links of a page in these folders. A link to a file that the site does not have becomes the file's name."""

    def rewrite(link: re.Match[str]) -> str:
        target = (in_repository / link[3]).resolve()
        if target in ROOT_PAGES:
            target = DOCS / ROOT_PAGES[target]
        if target.is_relative_to(DOCS):
            return f"{link[1]}[{link[2]}]({os.path.relpath(target, on_site)}{link[4] or ''})"
        path = str(target.relative_to(PROJECT))
        return f"`{path}`" if path.endswith(link[2].strip("`")) else f"{link[2]} (`{path}`)"

    return rewrite


def _command_reference() -> str:
    command = [sys.executable, "-m", "toolchain.manual.commands"]
    return subprocess.run(command, cwd=PROJECT, stdout=subprocess.PIPE, text=True, check=True).stdout
