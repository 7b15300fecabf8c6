"""docs/guarantees.md states what the code promises."""

from toolchain.manual.guarantees import PAGE, page


def test_the_page_is_current() -> None:
    assert PAGE.read_text() == page(), "write it again: make generate"
