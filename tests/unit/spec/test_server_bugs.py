"""Which patch releases have a bug."""

import pytest

from topologies.spec.server_bugs import MIGRATION_DROPS_MSETEX, MIGRATION_MIXES_DATABASES, ServerBug


@pytest.mark.parametrize("version", ["9.0.0", "9.0.6", "9.1.0", "9.1.2", "9.1"])
def test_a_line_has_a_bug_until_its_own_fix(version):
    assert MIGRATION_MIXES_DATABASES.affects("valkey", version)


@pytest.mark.parametrize("version", ["8.1.9", "9.0.7", "9.0.10", "9.1.3", "9.2.0", "10.0.0"])
def test_earlier_releases_fixed_ones_and_later_lines_lack_it(version):
    assert not MIGRATION_MIXES_DATABASES.affects("valkey", version)


def test_a_line_that_never_got_the_fix_keeps_the_bug():
    affected = [version for version in ("8.2.9", "8.8.6", "8.10.5", "8.12.0") if MIGRATION_DROPS_MSETEX.affects("redis", version)]
    assert affected == ["8.8.6", "8.10.5"]


def test_a_bug_without_a_fix_is_in_all_later_releases_of_its_engine_only():
    bug = ServerBug("redis", since="7.4.0", fixed_in=())
    assert bug.affects("redis", "9.0.0")
    assert not bug.affects("valkey", "9.0.0")
