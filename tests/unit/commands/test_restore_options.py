"""An option that a restore cannot honour is refused, not ignored."""

import pytest

from tests.unit.projects import checkout
from topologies.commands import restore
from topologies.errors import UsageError


@pytest.mark.parametrize(("argument", "option"), [("compare_digest", "--compare-digest"), ("open_early", "--open-early")])
def test_a_stack_that_is_made_for_the_backup_takes_no_choice_of_proof(argument, option, monkeypatch, tmp_path):
    monkeypatch.setattr(restore, "is_new", lambda *_: True)
    with pytest.raises(UsageError, match=f"leave {option} out"):
        restore.main(checkout(tmp_path).stack("shop"), to="copy", shards=5, **{argument: True})
