"""An option that a restore cannot honour is refused, not ignored."""

import pytest

from tests.unit.projects import checkout
from topologies.backup.restore.request import GOES_WITH, RestoreRequest
from topologies.commands import restore
from topologies.data.copy.key_filter import KeyFilter
from topologies.errors import UsageError
from topologies.stack.pulumi_cli.pulumi_stack import PulumiStack


@pytest.fixture
def shop(monkeypatch, tmp_path):
    monkeypatch.setattr(restore, "backups_of", lambda _: None)
    monkeypatch.setattr(PulumiStack, "exists", lambda _: False)
    return checkout(tmp_path).stack("shop")


@pytest.mark.parametrize(
    ("argument", "option"),
    [
        ("compare_digest", "--compare-digest"),
        ("open_early", "--open-early"),
        ("rebuild_first", "--rebuild"),
        ("merge", "--merge"),
    ],
)
def test_a_stack_that_is_made_for_the_backup_takes_no_option_of_a_running_one(shop, argument, option):
    with pytest.raises(UsageError, match=f"leave {option} out"):
        restore.main(shop, to="copy", **{argument: True})


@pytest.mark.parametrize("some_keys", [{"match": ["a"]}, {"exclude": ["a"]}, {"merge": True}, {"dry_run": True}])
@pytest.mark.parametrize("other", [{"shard": 1}, {"open_early": True}, {"rebuild_first": True}, {"give_up": True}])
def test_a_restore_of_some_keys_has_no_options_of_a_restore_by_files(shop, some_keys, other):
    with pytest.raises(UsageError, match="does not go together"):
        restore.main(shop, **some_keys, **other)


def test_an_empty_pattern_is_refused(shop):
    with pytest.raises(UsageError, match="is empty"):
        restore.main(shop, exclude=["session:*", ""])


def test_one_text_is_one_pattern():
    assert KeyFilter.of("a,b*", [b"\xff*", "ü"]) == KeyFilter((b"a,b*",), (b"\xff*", "ü".encode()))


@pytest.mark.parametrize(
    ("match", "prefixes"),
    [([], []), (["a*", "*b"], []), (["ab?", "a[bc]", "b\\*", "key"], [b"a", b"b", b"key"])],
)
def test_the_prefixes_of_a_filter_cover_its_keys_and_do_not_overlap(match, prefixes):
    assert KeyFilter.of(match, "x*").prefixes == prefixes


def test_two_options_agree_on_whether_they_go_together():
    for option, others in GOES_WITH.items():
        assert [other for other in others - {option} if option not in GOES_WITH.get(other, {option})] == []


def test_advice_repeats_the_choice_of_data():
    request = RestoreRequest(at=1_800_000_000, owner="b2", key_filter=KeyFilter.of(["a*", "b*"], "ab"), accept_loss=True)
    assert " ".join(request.choice) == "--at 2027-01-15T08:00:00Z --owner b2 --match a* --match b* --exclude ab"
