"""What the verdict of a migration admits not to have compared."""

from topologies.data.digest import Comparison
from topologies.migration.comparison import Compared


def test_keys_that_were_left_out_count_until_they_have_expired():
    compared = Compared((Comparison((), 900, 50, True, 7, 60_000), Comparison((), 10, 2, True, 0, 30_100)))
    assert compared.keys == 900
    assert compared.left_out(30_000) == (52, 7)
    assert compared.left_out(61_000) == (2, 0)
