"""The page on CI shows the files that the live tests run."""

import pytest

from topologies.paths import PROJECT_FOLDER


@pytest.mark.parametrize("name", ["github.yml", "gitlab.yml", "Jenkinsfile", "test_nodes.py"])
def test_the_page_has_the_example(name):
    lines = (PROJECT_FOLDER / "examples" / "ci" / name).read_text().splitlines()
    shown = "\n".join(line for line in lines if not line.startswith(("#", "//", '"""'))).strip()
    shown = shown.partition("\n\n\ndef test_other_users")[0]  # the page has only the first test
    assert shown in (PROJECT_FOLDER / "docs" / "guide" / "ci.md").read_text()
