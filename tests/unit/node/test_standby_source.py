"""Which files a starting server vouches for: `standby_source.sh` on a hand-made volume."""

import subprocess

import pytest

from topologies.paths import NODE_SCRIPTS

VOLUME = """DATA=.; . "$0/role.sh"; . "$0/kept_files.sh"; . "$0/standby_source.sh"; log=appendonlydir/log
    mkdir appendonlydir; echo appendonly yes > server.conf; echo file log seq 1 type i > $MANIFEST
    touch -d @1000 $log $MANIFEST $HEARTBEAT; link_files; commit_pin one keys 0"""


@pytest.mark.parametrize(
    ("change", "expected"),
    [
        (":", "1000"),
        ("rm $HEARTBEAT", "unknown"),
        ("rm -r appendonlydir", "unknown"),
        ("echo older > $log", "unknown"),
        ("cp -p $log older; mv older $log", "unknown"),
        ("echo appendonly no > server.conf", "unknown"),
    ],
)
def test_only_untouched_files_have_a_known_age(tmp_path, change, expected):
    command = ["sh", "-uc", f"{VOLUME}; {change}; complete_until || echo unknown", NODE_SCRIPTS]
    assert subprocess.check_output(command, cwd=tmp_path, stderr=subprocess.STDOUT, text=True).strip() == expected
