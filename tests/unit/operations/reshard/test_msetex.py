"""How a user gets MSETEX back."""

import pytest

from topologies.operations.reshard.msetex import rules_that_allow
from topologies.servers.acl_users import live_user


@pytest.mark.parametrize(
    ("listed", "rules"),
    [
        ("+@all -@admin +info -msetex", ("+@all", "-@admin", "+info")),
        ("-@all +@string -msetex (~b* resetchannels -@all +get)", ("-@all", "+@string")),
        ("-@all +get -msetex", ("+msetex",)),
    ],
)
def test_only_a_user_whose_categories_lack_it_gets_it_by_name(listed, rules):
    _, user = live_user(f"user app on #abc ~* &* {listed}")
    assert rules_that_allow(user) == rules
