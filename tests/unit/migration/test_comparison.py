"""What the verdict of a migration admits not to have compared."""

from topologies.data.digest import Comparison
from topologies.migration.comparison import Compared


def test_keys_that_were_left_out_count_until_they_have_expired():
    large = Comparison((), compared=900, left_out=50, certain=True, left_out_fields=7, left_out_until_ms=60_000)
    small = Comparison((), compared=10, left_out=2, certain=True, left_out_until_ms=30_100)
    compared = Compared((large, small))
    assert compared.keys == 900
    assert compared.left_out(30_000) == (52, 7)
    assert compared.left_out(61_000) == (2, 0)
