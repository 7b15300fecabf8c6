"""What the files of a volume say about the last run of its node."""

import pytest

from topologies.provision.preflight.stored_data import last_run
from topologies.util.byte_sizes import MIB


@pytest.mark.parametrize(
    ("server_conf", "identity", "expected"),
    [
        ("appendonly yes\n", {"maxmemory": "1000"}, 1000),
        ("maxmemory-policy noeviction\nmaxmemory 256mb\n", {"maxmemory": "1000"}, 256 * MIB),
        ("maxmemory 0\n", {"maxmemory": "1000"}, 1000),
        ("appendonly yes\n", {}, None),
    ],
    ids=["as at its start", "raised while it ran", "closed for a restore", "an earlier release"],
)
def test_the_last_limit_counts(server_conf, identity, expected):
    assert last_run(server_conf, identity).maxmemory == expected
