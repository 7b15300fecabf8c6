"""The wheel alone, in an empty folder, as a user who is not root: the whole of docs/tutorial.md."""

from tests.live.new_user import follow_tutorial, new_user, wheel_of


def test_a_new_user_gets_from_nothing_to_a_failover_and_a_restore(installation):
    follow_tutorial(new_user(installation, wheel_of(installation)))
