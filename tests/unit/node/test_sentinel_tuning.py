"""The periods that a sentinel gets for its down-after time (sentinel.sh)."""

import subprocess

import pytest

from topologies.paths import NODE_SCRIPTS

SCRIPT = 'shared=. RUN=.; . "$0/sentinel.sh"; me() { echo "$*" > sent && echo OK; }; tune_sentinel'


@pytest.mark.parametrize(
    ("down_after", "tilt", "redial", "ping"),
    [(500, 2500, 2000, 500), (1000, 5000, 2000, 500), (5000, 25000, 2500, 1000), (60000, 30000, 15000, 1000)],
)
def test_the_periods_follow_the_down_after_time_within_their_limits(tmp_path, down_after, tilt, redial, ping):
    (tmp_path / "service.conf").write_text(f"sentinel down-after-milliseconds main {down_after}\n")
    subprocess.run(["sh", "-uc", SCRIPT, NODE_SCRIPTS], cwd=tmp_path, check=True)
    wanted = f"SENTINEL DEBUG tilt-period {tilt} min-link-reconnect-period {redial} ping-period {ping}\n"
    assert (tmp_path / "sent").read_text() == wanted
