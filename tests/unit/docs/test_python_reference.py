"""The Python interface: its reference is current, docs and examples use nothing else, and importing it loads nothing."""

import re
import subprocess
import sys

from toolchain.manual.python import PAGE, PUBLIC, page
from topologies.paths import PROJECT_FOLDER

PATTERNS = ("README.md", "docs/**/*.md", "examples/*/*.py", "examples/*/*/*.py")
INTERNAL_IMPORT = re.compile(r"(?:from|import) topologies\.(?!testing\s|recipes\b)\S+")


def test_the_page_is_current_and_has_every_public_name():
    text = PAGE.read_text()
    assert text == page(), "write it again: make generate"
    assert [name for name in PUBLIC if not re.search(rf"(### |`){name}\b", text)] == []


def test_docs_and_examples_import_only_public_modules():
    files = [file for pattern in PATTERNS for file in PROJECT_FOLDER.glob(pattern)]
    assert {file: found for file in files if (found := INTERNAL_IMPORT.findall(file.read_text()))} == {}


def test_importing_the_package_loads_none_of_its_modules():
    program = "import sys, topologies; print([name for name in sys.modules if name.startswith('topologies.')])"
    assert subprocess.check_output([sys.executable, "-c", program], cwd=PROJECT_FOLDER, text=True) == "[]\n"
