"""`migrate plan` says what will be different in the stack: memory, disabled commands and passwords."""

from dataclasses import replace

import pytest

from tests.unit.migration.test_fitting_spec import PLAIN
from topologies.commands.migrate import PASSWORD, with_source_password
from topologies.errors import UsageError
from topologies.migration.fitting_spec import fitting_spec
from topologies.migration.same_password import password_notes
from topologies.migration.source_server import Login
from topologies.spec.load import parse_spec

WITH_USERS = replace(PLAIN, users={"default": "~* &* +@all", "shop": "~* +@all", "report": "~* +@read"})


def notes(facts, topology=None):
    return "\n".join(fitting_spec(facts, topology).notes)


def limited(maxmemory_mib, data_mib):
    return replace(PLAIN, data_bytes=data_mib << 20, config={**PLAIN.config, "maxmemory": str(maxmemory_mib << 20)})


def test_a_higher_maxmemory_is_announced_with_its_reason():
    assert "raised from 64mb in all at the source to 256mb, because `migrate plan` proposes at least" in notes(limited(64, 1))
    assert "from 512mb in all at the source to 564mb, because the data and the" in notes(limited(512, 500), "sentinel")
    assert "to 256mb on each of 3 shards" in notes(limited(512, 1), "cluster")


def test_a_limit_that_the_source_lacks_is_announced():
    assert "the source has no maxmemory, and the stack gets 600mb" in notes(PLAIN)


@pytest.mark.parametrize("topology", ["standalone", "cluster"])
def test_the_same_memory_needs_no_note(topology):
    assert "maxmemory" not in notes(limited(1024, 100), topology)


def test_disabled_commands_are_named_with_the_users_who_could_run_them():
    said = notes(replace(WITH_USERS, disabled=("config", "flushall", "keys")))
    assert "the source has disabled or renamed CONFIG, FLUSHALL, KEYS" in said
    assert "app may run KEYS in the stack" in said
    assert "add to users.shop: -config -flushall -keys" in said


def test_commands_that_the_source_denies_by_acl_are_named():
    assert "app may run FLUSHDB, KEYS in the stack" in notes(replace(PLAIN, users={"default": "~* +@all -flushdb -keys"}))
    assert "may run" not in notes(WITH_USERS)


def test_a_login_without_a_name_keeps_its_password_as_app(tmp_path):
    (file := tmp_path / "password").write_text("old secret")
    kept = with_source_password(fitting_spec(PLAIN), Login("", "old secret"), file)
    spec = parse_spec(kept.text).spec
    assert (spec.password_only_login, spec.passwords["app"].file) == (True, str(file))
    assert "old secret" not in kept.text
    assert not [*password_notes(kept.data, Login("", "old secret"))]


@pytest.mark.parametrize("is_exported", [True, False])
def test_a_named_user_keeps_its_password_and_the_others_are_listed(monkeypatch, is_exported):
    monkeypatch.setenv(PASSWORD, "old secret" if is_exported else "")
    login = Login("shop", "old secret")
    kept = with_source_password(fitting_spec(WITH_USERS), login, None)
    assert (kept.data["passwords"], "password_only_login" in kept.data) == ({"shop": {"env": PASSWORD}}, False)
    assert any(f"export {PASSWORD}" in note for note in kept.notes) != is_exported
    assert "only hashes: report." in "".join(password_notes(kept.data, login))


def test_keeping_the_password_is_offered():
    assert "--keep-password" in "".join(password_notes(fitting_spec(PLAIN).data, Login("default", "old secret")))


@pytest.mark.parametrize("login", [Login(), Login("admin", "secret")])
def test_a_login_that_no_application_user_can_have_is_refused(login):
    with pytest.raises(UsageError, match="--keep-password is not possible"):
        with_source_password(fitting_spec(PLAIN), login, None)
