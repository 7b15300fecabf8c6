import ast
import re
import tomllib

import pytest

from tests.unit.docs.test_pages import BLOCK, LINK
from topologies.commands.manual import PAGES, find_pages, main
from topologies.errors import UsageError
from topologies.paths import PACKAGE, PROJECT_FOLDER

SOURCES = [path.read_text() for path in PACKAGE.rglob("*.py")]


@pytest.mark.parametrize("page", sorted(set(re.findall(r"\bguide\(['\"]([\w-]+)", "".join(SOURCES)))))
def test_a_guide_that_a_message_names_is_listed_and_printed(page, capsys):
    main(None)
    title = re.search(rf"^{page} +(.*)", capsys.readouterr().out, re.MULTILINE)[1]
    main(page)
    assert f"# {title}\n" in capsys.readouterr().out


def test_no_error_names_a_file_of_the_checkout():
    nodes = (node for source in SOURCES if "docs/" in source for node in ast.walk(ast.parse(source)))
    messages = [ast.unparse(node) for node in nodes if isinstance(node, ast.Raise | ast.Yield)]
    assert [message for message in messages if "docs/" in message] == []


def test_an_unknown_page_gets_the_list():
    with pytest.raises(UsageError, match=", backup, "):
        main("../limits")


@pytest.mark.parametrize("page", find_pages())
def test_every_link_of_a_printed_page_names_a_page_that_can_be_printed(page, capsys):
    main(page)
    prose = BLOCK.sub("", capsys.readouterr().out)
    targets = {link.partition("#")[0].removesuffix(".md") for link in LINK.findall(prose)}
    assert targets - {""} <= find_pages().keys()


def test_the_target_of_a_link_is_accepted_as_it_is_printed(capsys):
    main("guarantees.md#how-long-writes-stop")
    assert "# Guarantees\n" in capsys.readouterr().out


def test_each_page_has_a_name_of_its_own_and_is_in_the_wheel():
    files = [file for pattern in PAGES for file in PROJECT_FOLDER.glob(pattern)]
    assert len(find_pages()) == len(files)
    wheel = tomllib.loads((PROJECT_FOLDER / "pyproject.toml").read_text())["tool"]["hatch"]["build"]["targets"]["wheel"]
    for top in {pattern.partition("/")[0] for pattern in PAGES}:
        assert wheel["force-include"][top] == f"topologies/manual/{top}"
