"""The comparison with which live tests hold the manual to the real output."""

from tests.live.shown_output import Example, examples_in, missing_lines


def test_numbers_units_and_spacing_may_differ_but_words_may_not():
    shown = "node-1-1   primary  2.2M\nup after 9.5 s: redis://app:…@10.0.0.1\nnothing was lost"
    printed = "node-2-1 primary 980.0K\nup after 12 s: redis://app:x9y@10.7.0.11\n3 writes were lost"
    assert missing_lines(shown, printed) == ["nothing was lost"]


def test_only_text_right_after_commands_is_their_output(tmp_path):
    page = tmp_path / "page.md"
    page.write_text("```sh\na\nb\n```\n\n```text\nok\n```\n\n```sh\nc\n```\n\nProse.\n\n```text\nother\n```\n")
    assert examples_in(page) == [Example(["a", "b"], "ok\n"), Example(["c"], "")]
