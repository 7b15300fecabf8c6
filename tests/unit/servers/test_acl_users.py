"""A rotation changes passwords only; users that were changed by hand are restored as ever."""

from topologies.security.password_generations import password_hash
from topologies.servers.acl_users import declared_user, live_user, only_rotated

OLD, NEW = password_hash("old"), password_hash("new")
CATEGORIES = {"all": frozenset({"get", "set"}), "read": frozenset({"get"})}


def test_a_rotation_is_told_from_a_password_that_somebody_added() -> None:
    both, new = declared_user("old", "~* +@all", [NEW]), declared_user("new", "~* +@all")
    _, live = live_user(f"user app on #{OLD} ~* +@all")
    assert only_rotated(live, both, (), CATEGORIES)
    assert only_rotated(live, new, [OLD], CATEGORIES)
    assert not only_rotated(live, new, (), CATEGORIES)
    assert not only_rotated(live_user(f"user app on #{OLD} ~* +@read")[1], both, (), CATEGORIES)
    assert not only_rotated(live_user("user app on nopass ~* +@all")[1], both, (), CATEGORIES)
