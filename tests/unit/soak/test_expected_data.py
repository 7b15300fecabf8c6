"""The ledger of a soak run: what must be there after each kind of step."""

from tests.soak.expected_data import MOST_KEYS, ExpectedData, Meanwhile


def data(*keys: str) -> dict[str, str]:
    return {key: f"value of {key}" for key in keys}


def test_only_writes_during_a_fault_may_be_lost() -> None:
    expected = ExpectedData(data("a", "b"))
    assert expected.contradictions(data("a", "b"), Meanwhile(data("c"), may_be_lost=True)) == {}
    assert len(expected.contradictions(data("a", "b"), Meanwhile(data("c")))) == 1
    assert len(expected.contradictions(data("a", "c"), Meanwhile(data("c"), may_be_lost=True))) == 1
    assert len(expected.contradictions(data("a", "b") | {"c": "other"}, Meanwhile(data("c"), may_be_lost=True))) == 1


def test_a_restore_brings_the_content_of_its_backup_back() -> None:
    expected = ExpectedData(data("a", "b"))
    expected.backed_up(data("a", "b"), data("during"))
    expected.add(data("during", "later"))
    expected.deleted(["a"])
    expected.restored(1)
    assert expected.contradictions(data("a", "b", "during"), Meanwhile()) == {}
    assert expected.contradictions(data("a", "b"), Meanwhile()) == {}
    assert len(expected.contradictions(data("a", "b", "later"), Meanwhile())) == 1
    assert len(expected.contradictions(data("b"), Meanwhile())) == 1


def test_what_a_backup_has_of_the_writes_during_it_belongs_to_backups_after_its_restore() -> None:
    expected = ExpectedData(data("a"))
    expected.backed_up(data("a"), data("during"))
    expected.add(data("during"))
    expected.backed_up(dict(expected.present), {})
    expected.add(expected.restored(1))
    expected.backed_up(dict(expected.present), {})
    expected.restored(2)
    expected.restored(3)
    assert expected.contradictions(data("a", "during"), Meanwhile()) == {}


def test_deleted_keys_must_not_come_back() -> None:
    expected = ExpectedData(data("a", "b"))
    expected.deleted(["a"])
    assert expected.contradictions(data("b"), Meanwhile()) == {}
    assert len(expected.contradictions(data("a", "b"), Meanwhile())) == 1


def test_a_deleted_key_must_be_gone_after_every_later_step() -> None:
    expected = ExpectedData(data("a", "b", "c"))
    expected.backed_up(data("a", "b", "c"), data("during"))
    expected.deleted(["a"])
    expected.deleted(["b"])
    expected.deleted([])
    assert len(expected.contradictions(data("a", "c"), Meanwhile())) == 1
    expected.add(data("a"))
    assert expected.contradictions(data("a", "c"), Meanwhile()) == {}
    expected.add(data("later", "during"))
    expected.deleted(["later", "during"])
    expected.restored(1)
    assert expected.contradictions(data("a", "b", "c", "during"), Meanwhile()) == {}
    assert len(expected.contradictions(data("a", "b", "c", "later"), Meanwhile())) == 1


def test_only_the_newest_deleted_keys_are_remembered() -> None:
    keys = [str(number) for number in range(MOST_KEYS + 1)]
    expected = ExpectedData(data(*keys))
    expected.deleted(keys[:-1])
    expected.deleted(keys[-1:])
    assert list(expected.absent) == keys[1:]
